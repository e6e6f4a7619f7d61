<!-- Some of Kafka's dependencies name other repositories, which may be slow or gone. All jars are in Maven Central.
     The tests use this file only if there is no ~/.m2/settings.xml. -->
<settings>
  <mirrors>
    <mirror>
      <id>central-only</id>
      <mirrorOf>*,!central</mirrorOf>
      <url>https://repo.maven.apache.org/maven2</url>
    </mirror>
  </mirrors>
</settings>
