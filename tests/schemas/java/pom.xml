<?xml version="1.0" encoding="UTF-8"?>
<!-- Only to fetch the jars of Java's Avro library. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>topicfs</groupId>
  <artifactId>avro</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.avro</groupId>
      <artifactId>avro</artifactId>
      <version>${kv}</version>
    </dependency>
  </dependencies>
</project>
