<!-- The tills upload every 90 minutes, so a shift of six hours has four folders. -->
<coordinator-app xmlns="uri:oozie:coordinator:0.5" name="sales"
    frequency="${coord:hours(6)}" start="${seasonStart}" end="${seasonEnd}" timezone="UTC">
  <controls>
    <concurrency>1</concurrency>
  </controls>
  <datasets>
    <include>${shop}/datasets.xml</include>
  </datasets>
  <input-events>
    <data-in name="shift" dataset="receipts">
      <start-instance>${coord:current(-3)}</start-instance>
      <end-instance>${coord:current(0)}</end-instance>
    </data-in>
  </input-events>
  <output-events>
    <data-out name="total" dataset="totals">
      <instance>${coord:current(0)}</instance>
    </data-out>
  </output-events>
  <action>
    <workflow>
      <app-path>${shop}/workflows/sales</app-path>
      <configuration>
        <property>
          <name>receipts</name>
          <value>${coord:dataIn('shift')}</value>
        </property>
        <property>
          <name>totals</name>
          <value>${coord:dataOut('total')}</value>
        </property>
      </configuration>
    </workflow>
  </action>
</coordinator-app>
