<?xml version="1.0" encoding="UTF-8"?>
<!-- Builds the library, the starter and the application together, so that none must be installed. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>keel</groupId>
  <artifactId>keel-reactor</artifactId>
  <version>0.1.0</version>
  <packaging>pom</packaging>
  <modules>
    <module>../../../../client/java</module>
    <module>../../../../client/spring</module>
    <module>app</module>
  </modules>
</project>
