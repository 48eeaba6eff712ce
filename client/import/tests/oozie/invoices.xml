<!-- Accounting needs the invoices before the bank collects payments. -->
<coordinator-app xmlns="uri:oozie:coordinator:0.5" xmlns:sla="uri:oozie:sla:0.2" name="invoices"
    frequency="${coord:days(1)}" start="${seasonStart}" end="${seasonEnd}" timezone="UTC">
  <datasets>
    <include>${shop}/datasets.xml</include>
  </datasets>
  <input-events>
    <data-in name="day" dataset="totals">
      <start-instance>${coord:current(-3)}</start-instance>
      <end-instance>${coord:current(0)}</end-instance>
    </data-in>
  </input-events>
  <action>
    <workflow>
      <app-path>${shop}/workflows/invoices/workflow.xml</app-path>
      <configuration>
        <property>
          <name>due</name>
          <value>${coord:nominalTime()}</value>
        </property>
      </configuration>
    </workflow>
    <sla:info>
      <sla:nominal-time>${coord:nominalTime()}</sla:nominal-time>
      <sla:should-start>${5 * MINUTES}</sla:should-start>
      <sla:should-end>${invoiceMinutes}</sla:should-end>
      <sla:max-duration>${30 * MINUTES}</sla:max-duration>
      <sla:alert-contact>${accounting}</sla:alert-contact>
      <sla:notification-msg>The invoices are late</sla:notification-msg>
      <sla:upstream-apps>sales</sla:upstream-apps>
    </sla:info>
  </action>
</coordinator-app>
