<!-- Prices may change only while the shop is closed. -->
<coordinator-app xmlns="uri:oozie:coordinator:0.5" name="prices"
    frequency="5/20 1-4 * * *" start="${seasonStart}" end="${seasonEnd}" timezone="UTC">
  <action>
    <workflow>
      <app-path>${shop}/workflows/prices</app-path>
    </workflow>
  </action>
</coordinator-app>
