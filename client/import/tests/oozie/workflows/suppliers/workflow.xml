<!-- The list is a text file, so Hive reads it as an external table. -->
<workflow-app xmlns="uri:oozie:workflow:1.0" name="suppliers">
  <start to="load"/>
  <action name="load">
    <hive2 xmlns="uri:oozie:hive2-action:1.0">
      <prepare>
        <delete path="${shop}/articles"/>
      </prepare>
      <configuration>
        <property>
          <name>mapreduce.job.queuename</name>
          <value>nightly</value>
        </property>
      </configuration>
      <jdbc-url>jdbc:hive2://hive.example.com:10000/shop</jdbc-url>
      <script>articles.hql</script>
      <param>lists=/user/${wf:user()}/supplier-lists</param>
    </hive2>
    <ok to="done"/>
    <error to="failed"/>
  </action>
  <kill name="failed">
    <message>${wf:name()} stopped at ${wf:lastErrorNode()}</message>
  </kill>
  <end name="done"/>
</workflow-app>
