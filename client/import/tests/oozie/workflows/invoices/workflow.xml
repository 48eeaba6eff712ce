<!-- The billing system polls for the request file. -->
<workflow-app xmlns="uri:oozie:workflow:1.0" xmlns:sla="uri:oozie:sla:0.2" name="invoices">
  <start to="request"/>
  <action name="request">
    <fs>
      <touchz path="${shop}/billing/request"/>
    </fs>
    <ok to="done"/>
    <error to="failed"/>
  </action>
  <kill name="failed">
    <message>${wf:name()} stopped at ${wf:lastErrorNode()}</message>
  </kill>
  <end name="done"/>
  <sla:info>
    <sla:nominal-time>${due}</sla:nominal-time>
    <sla:should-end>${invoiceMinutes}</sla:should-end>
  </sla:info>
</workflow-app>
