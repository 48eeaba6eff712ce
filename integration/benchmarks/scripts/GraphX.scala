// Spark's side of graphs.py. usage: GraphX start|pagerank|components EDGES OUTPUT ITERATIONS

import org.apache.spark.graphx.Graph
import org.apache.spark.sql.SparkSession

object GraphX {
  def main(arguments: Array[String]): Unit = {
    val Array(task, edges, output, iterations) = arguments
    val spark = SparkSession.builder().getOrCreate()
    import spark.implicits._
    lazy val graph = Graph.fromEdgeTuples(spark.read.parquet(edges).as[(Long, Long)].rdd, 0)
    val result = task match {
      case "start" => spark.range(1).map(id => (id.toLong, 0L)).toDF()
      case "pagerank" => graph.staticPageRank(iterations.toInt).vertices.toDF()
      case "components" => graph.connectedComponents().vertices.toDF()
    }
    result.toDF("vertex", "answer").write.mode("overwrite").parquet(output)
    spark.stop()
  }
}
