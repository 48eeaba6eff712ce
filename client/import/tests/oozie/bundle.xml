<!-- The spring sale ends before the season does. -->
<bundle-app xmlns="uri:oozie:bundle:0.2" name="campaigns">
  <coordinator name="spring-sale">
    <app-path>${shop}/sales.xml</app-path>
    <configuration>
      <property>
        <name>seasonEnd</name>
        <value>${saleEnd}</value>
      </property>
    </configuration>
  </coordinator>
</bundle-app>
