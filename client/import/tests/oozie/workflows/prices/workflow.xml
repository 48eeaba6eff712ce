<!-- Prices are fixed for this season, so there is no action. -->
<workflow-app xmlns="uri:oozie:workflow:1.0" name="prices">
  <start to="done"/>
  <end name="done"/>
</workflow-app>
