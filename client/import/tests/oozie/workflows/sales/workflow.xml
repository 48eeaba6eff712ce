<!-- MapReduce refuses an output folder that exists, so a rerun deletes it first. -->
<workflow-app xmlns="uri:oozie:workflow:1.0" name="sales">
  <start to="sum-shift"/>
  <action name="sum-shift">
    <map-reduce>
      <prepare>
        <delete path="${totals}"/>
      </prepare>
      <configuration>
        <property>
          <name>mapreduce.input.fileinputformat.inputdir</name>
          <value>${receipts}</value>
        </property>
        <property>
          <name>mapreduce.output.fileoutputformat.outputdir</name>
          <value>${totals}</value>
        </property>
      </configuration>
      <config-class>com.example.shop.SumReceipts</config-class>
    </map-reduce>
    <ok to="done"/>
    <error to="failed"/>
  </action>
  <kill name="failed">
    <message>${wf:name()} stopped at ${wf:lastErrorNode()}</message>
  </kill>
  <end name="done"/>
</workflow-app>
