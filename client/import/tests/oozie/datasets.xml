<!-- In a file of their own, because several coordinators read the receipts. -->
<datasets>
  <dataset name="receipts" frequency="${coord:minutes(90)}" initial-instance="2010-02-01T00:00Z"
      timezone="UTC">
    <uri-template>
      ${hdfs}/user/${coord:user()}/receipts/${YEAR}-${MONTH}-${DAY}/${HOUR}/${MINUTE}
    </uri-template>
  </dataset>
  <dataset name="totals" frequency="${coord:hours(6)}" initial-instance="2010-02-01T00:00Z"
      timezone="UTC">
    <uri-template>${shop}/totals/${YEAR}-${MONTH}-${DAY}/${HOUR}</uri-template>
  </dataset>
</datasets>
