<!-- Returns are registered in HCatalog, so there is no folder to wait for. -->
<coordinator-app xmlns="uri:oozie:coordinator:0.5" name="refunds"
    frequency="${coord:days(1)}" start="${seasonStart}" end="${seasonEnd}" timezone="UTC">
  <datasets>
    <dataset name="returns" frequency="${coord:days(1)}" initial-instance="2010-02-01T00:00Z" timezone="UTC">
      <uri-template>${metastore}/shop/returns/dt=${YEAR}-${MONTH}-${DAY};branch=${branch}</uri-template>
      <done-flag/>
    </dataset>
    <dataset name="refunds" frequency="${coord:days(1)}" initial-instance="2010-02-01T00:00Z" timezone="UTC">
      <uri-template>${metastore}/finance/refunds/state=open</uri-template>
      <done-flag/>
    </dataset>
  </datasets>
  <input-events>
    <data-in name="returned" dataset="returns">
      <instance>${coord:current(0)}</instance>
    </data-in>
  </input-events>
  <output-events>
    <data-out name="owed" dataset="refunds">
      <instance>${coord:current(0)}</instance>
    </data-out>
  </output-events>
  <action>
    <workflow>
      <app-path>${shop}/workflows/refunds</app-path>
      <configuration>
        <property>
          <name>source</name>
          <value>${coord:databaseIn('returned')}.${coord:tableIn('returned')}</value>
        </property>
        <property>
          <name>predicate</name>
          <value>${coord:dataInPartitionFilter('returned', 'pig')}</value>
        </property>
        <property>
          <name>sink</name>
          <value>${coord:databaseOut('owed')}.${coord:tableOut('owed')}</value>
        </property>
        <property>
          <name>partition</name>
          <value>${coord:dataOutPartitions('owed')}</value>
        </property>
      </configuration>
    </workflow>
  </action>
</coordinator-app>
