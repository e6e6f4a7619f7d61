<?xml version="1.0" encoding="UTF-8"?>
<!-- Fetches Apicurio Registry and its serializers: mvn dependency:unpack dependency:copy-dependencies@serializers
     Version 2 has global ids of eight bytes and the API `ccompat/v6`, which topicfs supports and version 3 has replaced. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>topicfs</groupId>
  <artifactId>registry</artifactId>
  <version>1</version>
  <properties>
    <apicurio>2.6.13.Final</apicurio>
    <artifact>io.apicurio:apicurio-registry-app:${apicurio}:tar.gz:all</artifact>
  </properties>
  <dependencies>
    <dependency>
      <groupId>io.apicurio</groupId>
      <artifactId>apicurio-registry-serdes-avro-serde</artifactId>
      <version>${apicurio}</version>
    </dependency>
    <dependency>
      <groupId>io.apicurio</groupId>
      <artifactId>apicurio-registry-serdes-protobuf-serde</artifactId>
      <version>${apicurio}</version>
    </dependency>
    <!-- Apicurio's own 1.12.0 prints a float with the digits of a double, unlike the releases before and after it. -->
    <dependency>
      <groupId>org.apache.avro</groupId>
      <artifactId>avro</artifactId>
      <version>1.12.2</version>
    </dependency>
  </dependencies>
  <build>
    <plugins>
      <plugin>
        <artifactId>maven-dependency-plugin</artifactId>
        <executions>
          <execution>
            <id>serializers</id>
            <configuration>
              <outputDirectory>target/serializers</outputDirectory>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
