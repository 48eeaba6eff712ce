<!-- The supplier sends its list by FTP or by mail, and either is enough. -->
<coordinator-app xmlns="uri:oozie:coordinator:0.5" name="suppliers"
    frequency="${coord:days(1)}" start="${seasonStart}" end="${seasonEnd}" timezone="UTC">
  <datasets>
    <dataset name="ftp" frequency="${coord:days(1)}" initial-instance="2010-02-01T00:00Z" timezone="UTC">
      <uri-template>${shop}/ftp/${YEAR}-${MONTH}-${DAY}</uri-template>
    </dataset>
    <dataset name="mail" frequency="${coord:days(1)}" initial-instance="2010-02-01T00:00Z" timezone="UTC">
      <uri-template>${shop}/mail/${YEAR}-${MONTH}-${DAY}</uri-template>
    </dataset>
  </datasets>
  <input-events>
    <data-in name="uploaded" dataset="ftp">
      <instance>${coord:current(0)}</instance>
    </data-in>
    <data-in name="mailed" dataset="mail">
      <instance>${coord:current(0)}</instance>
    </data-in>
  </input-events>
  <input-logic>
    <or name="list">
      <data-in dataset="uploaded"/>
      <data-in dataset="mailed"/>
    </or>
  </input-logic>
  <action>
    <workflow>
      <app-path>${shop}/workflows/suppliers</app-path>
      <configuration>
        <property>
          <name>list</name>
          <value>${coord:dataIn('list')}</value>
        </property>
      </configuration>
    </workflow>
  </action>
</coordinator-app>
