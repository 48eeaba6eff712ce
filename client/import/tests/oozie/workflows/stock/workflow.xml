<!-- The action has no commands, so that the import has neither a statement nor a gap. -->
<workflow-app xmlns="uri:oozie:workflow:1.0" name="stock">
  <start to="count"/>
  <action name="count">
    <fs/>
    <ok to="done"/>
    <error to="done"/>
  </action>
  <end name="done"/>
</workflow-app>
