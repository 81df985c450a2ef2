<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>

  <groupId>keel</groupId>
  <artifactId>keel-client</artifactId>
  <version>0.1.0</version>
  <name>Keel client</name>
  <description>The Java client of Keel, a replicated store with the API of etcd.</description>
  <licenses>
    <license>
      <name>Apache-2.0</name>
    </license>
  </licenses>

  <properties>
    <maven.compiler.release>17</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- The root of the repository. The build generates its messages from the folder api there. -->
    <keel.root>${project.basedir}/../..</keel.root>
    <keel.output>${project.basedir}/target</keel.output>
    <!-- All parts of gRPC must have one version. jetcd 0.8.7 has this one too. -->
    <grpc.version>1.82.0</grpc.version>
    <!-- Code that Protobuf 3.25 has generated also runs with Protobuf 4, but not the reverse. -->
    <protobuf.version>3.25.9</protobuf.version>
    <jackson.version>2.21.9</jackson.version>
    <slf4j.version>2.0.20</slf4j.version>
  </properties>

  <dependencies>
    <!-- The shaded Netty cannot clash with the Netty of an application. -->
    <dependency>
      <groupId>io.grpc</groupId>
      <artifactId>grpc-netty-shaded</artifactId>
      <version>${grpc.version}</version>
    </dependency>
    <dependency>
      <groupId>com.google.protobuf</groupId>
      <artifactId>protobuf-java</artifactId>
      <version>${protobuf.version}</version>
    </dependency>
    <dependency>
      <groupId>com.fasterxml.jackson.core</groupId>
      <artifactId>jackson-databind</artifactId>
      <version>${jackson.version}</version>
    </dependency>
    <dependency>
      <groupId>com.fasterxml.jackson.datatype</groupId>
      <artifactId>jackson-datatype-jsr310</artifactId>
      <version>${jackson.version}</version>
    </dependency>
    <dependency>
      <groupId>com.fasterxml.jackson.datatype</groupId>
      <artifactId>jackson-datatype-jdk8</artifactId>
      <version>${jackson.version}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-api</artifactId>
      <version>${slf4j.version}</version>
    </dependency>
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-nop</artifactId>
      <version>${slf4j.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>5.14.5</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <directory>${keel.output}</directory>
    <plugins>
      <!-- Copies the .proto files, and gives them Java packages that no other client uses. -->
      <plugin>
        <artifactId>maven-antrun-plugin</artifactId>
        <version>3.2.0</version>
        <executions>
          <execution>
            <phase>initialize</phase>
            <goals>
              <goal>run</goal>
            </goals>
            <configuration>
              <target>
                <!-- The class of a message that the API no longer has would not compile. -->
                <dependset>
                  <srcfileset dir="${keel.root}/api" includes="**/*.proto"/>
                  <targetfileset dir="${project.build.directory}"
                                 includes="generated-sources/protobuf/** protobuf-maven-plugin/**/*.json"/>
                </dependset>
                <copy todir="${project.build.directory}/proto/api" encoding="UTF-8">
                  <fileset dir="${keel.root}/api"
                           includes="authpb/* etcdserverpb/* mvccpb/* keel/batch.proto keel/errors.proto keel/http.proto keel/kv.proto keel/session.proto keel/tables.proto"
                           excludes="etcdserverpb/files.proto"/>
                  <filterchain>
                    <tokenfilter>
                      <replaceregex pattern="^package (keel\.)?(\w+);"
                                    replace='\0 option java_package = "keel.client.internal.\2"; option java_multiple_files = true;'/>
                    </tokenfilter>
                  </filterchain>
                </copy>
                <!-- Probes use these messages. Small code would parse them by slow reflection. -->
                <replace file="${project.build.directory}/proto/api/etcdserverpb/cluster.proto"
                         token="CODE_SIZE" value="SPEED"/>
              </target>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <!-- Fetches protoc as a Maven artifact. Later versions of the plugin need Maven 3.9. -->
      <plugin>
        <groupId>io.github.ascopes</groupId>
        <artifactId>protobuf-maven-plugin</artifactId>
        <version>3.10.3</version>
        <configuration>
          <protocVersion>${protobuf.version}</protocVersion>
          <sourceDirectories>
            <sourceDirectory>${project.build.directory}/proto</sourceDirectory>
          </sourceDirectories>
          <embedSourcesInClassOutputs>false</embedSourcesInClassOutputs>
        </configuration>
        <executions>
          <execution>
            <goals>
              <goal>generate</goal>
            </goals>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.3.1</version>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.14.1</version>
        <configuration>
          <compilerArgs>
            <arg>-Xlint:all,-deprecation,-classfile,-processing</arg>
          </compilerArgs>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.5.4</version>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.4.2</version>
        <configuration>
          <archive>
            <manifestEntries>
              <Automatic-Module-Name>keel.client</Automatic-Module-Name>
            </manifestEntries>
          </archive>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-install-plugin</artifactId>
        <version>3.1.4</version>
      </plugin>
      <plugin>
        <artifactId>maven-javadoc-plugin</artifactId>
        <version>3.11.3</version>
        <configuration>
          <excludePackageNames>keel.client.internal:keel.client.internal.*</excludePackageNames>
          <!-- The sentences describe parameters and results, so tags would only repeat them. -->
          <doclint>all,-missing</doclint>
          <failOnWarnings>true</failOnWarnings>
          <quiet>true</quiet>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
