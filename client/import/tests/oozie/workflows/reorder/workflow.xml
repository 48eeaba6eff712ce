<!-- Forecast and shortages do not depend on each other, so they run in parallel. -->
<workflow-app xmlns="uri:oozie:workflow:1.0" name="reorder">
  <start to="has-counts"/>
  <decision name="has-counts">
    <switch>
      <case to="plan">${fs:exists(concat(shop, '/counts')) == 'true'}</case>
      <default to="done"/>
    </switch>
  </decision>
  <fork name="plan">
    <path start="forecast"/>
    <path start="shortages"/>
  </fork>
  <action name="forecast">
    <pig>
      <script>forecast.pig</script>
    </pig>
    <ok to="planned"/>
    <error to="failed"/>
  </action>
  <action name="shortages">
    <map-reduce>
      <streaming>
        <mapper>shortages.py</mapper>
      </streaming>
    </map-reduce>
    <ok to="planned"/>
    <error to="failed"/>
  </action>
  <join name="planned" to="send"/>
  <action name="send">
    <fs>
      <move source="${shop}/orders" target="${shop}/outbox"/>
    </fs>
    <ok to="done"/>
    <error to="failed"/>
  </action>
  <kill name="failed">
    <message>${wf:name()} stopped at ${wf:lastErrorNode()}</message>
  </kill>
  <end name="done"/>
</workflow-app>
