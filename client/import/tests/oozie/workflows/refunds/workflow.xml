<!-- The coordinator passes the tables, so every branch can use this workflow. -->
<workflow-app xmlns="uri:oozie:workflow:1.0" name="refunds">
  <start to="refund"/>
  <action name="refund">
    <pig>
      <script>refunds.pig</script>
      <param>source=${source}</param>
      <param>predicate=${predicate}</param>
      <param>sink=${sink}</param>
      <param>partition=${partition}</param>
    </pig>
    <ok to="done"/>
    <error to="failed"/>
  </action>
  <kill name="failed">
    <message>${wf:name()} stopped at ${wf:lastErrorNode()}</message>
  </kill>
  <end name="done"/>
</workflow-app>
