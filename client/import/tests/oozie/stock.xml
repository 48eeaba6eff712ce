<!-- Pickers work all night, so the stock needs a short interval. -->
<coordinator-app xmlns="uri:oozie:coordinator:0.5" name="stock"
    frequency="${coord:minutes(15)}" start="${seasonStart}" end="${seasonEnd}" timezone="UTC">
  <action>
    <workflow>
      <app-path>${shop}/workflows/stock</app-path>
    </workflow>
  </action>
</coordinator-app>
