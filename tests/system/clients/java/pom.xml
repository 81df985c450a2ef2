<?xml version="1.0" encoding="UTF-8"?>
<!-- Names the libraries that only the benchmark needs. tasks.sh asks Maven for their class path. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>keel</groupId>
  <artifactId>keel-client-bench</artifactId>
  <version>0.1.0</version>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>0.8.6</version>
    </dependency>
  </dependencies>
</project>
