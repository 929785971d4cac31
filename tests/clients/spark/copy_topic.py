"""Copies each record of a topic, in upper case, to the same partition of another topic, with Structured Streaming.

The arguments are the bootstrap servers, the two topics and a folder for the checkpoints.
"""

import sys

from pyspark.sql import SparkSession


def main(servers: str, source: str, target: str, checkpoints: str) -> None:
    spark = SparkSession.builder.appName("copy").getOrCreate()
    records = (
        spark.readStream.format("kafka")
        .option("kafka.bootstrap.servers", servers)
        .option("subscribe", source)
        .option("startingOffsets", "earliest")
        .option("failOnDataLoss", "true")
        .load()
    )
    query = (
        records.selectExpr("partition", "key", "upper(CAST(value AS STRING)) AS value")
        .writeStream.format("kafka")
        .option("kafka.bootstrap.servers", servers)
        .option("topic", target)
        .option("checkpointLocation", checkpoints)
        .trigger(processingTime="1 second")
        .start()
    )
    query.awaitTermination()


if __name__ == "__main__":
    main(*sys.argv[1:])
