<!-- Receipts of a till that was offline need the same sums as the others. -->
<workflow-app xmlns="uri:oozie:workflow:1.0" name="late-receipts">
  <start to="sum-late"/>
  <action name="sum-late">
    <sub-workflow>
      <app-path>${shop}/workflows/sales</app-path>
      <configuration>
        <property>
          <name>receipts</name>
          <value>${shop}/late/receipts</value>
        </property>
        <property>
          <name>totals</name>
          <value>${shop}/late/totals</value>
        </property>
      </configuration>
    </sub-workflow>
    <ok to="done"/>
    <error to="failed"/>
  </action>
  <kill name="failed">
    <message>${wf:name()} stopped at ${wf:lastErrorNode()}</message>
  </kill>
  <end name="done"/>
</workflow-app>
