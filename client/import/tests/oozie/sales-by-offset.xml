<!-- Two offsets fall between instances, so only rounding gives the folders of sales.xml. -->
<coordinator-app xmlns="uri:oozie:coordinator:0.5" name="sales-by-offset"
    frequency="${coord:hours(6)}" start="${seasonStart}" end="${seasonEnd}" timezone="UTC">
  <controls>
    <concurrency>1</concurrency>
  </controls>
  <datasets>
    <include>${shop}/datasets.xml</include>
  </datasets>
  <input-events>
    <data-in name="shift" dataset="receipts">
      <start-instance>${coord:offset(-5, "HOUR")}</start-instance>
      <end-instance>${coord:offset(0, "DAY")}</end-instance>
    </data-in>
  </input-events>
  <output-events>
    <data-out name="total" dataset="totals">
      <instance>${coord:offset(30, "MINUTE")}</instance>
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
