"""Finds the best customers in a data frame, with a Python function. Needs the wheel of `make wheel`."""

import pandas
import thalweg
from thalweg import call, col, udf


@udf
def domain(address: str) -> str:
    return address.partition("@")[2]


orders = pandas.DataFrame(
    {
        "email": [
            "ada@example.com",
            "bob@example.org",
            "eve@example.com",
            "bob@example.org",
        ],
        "amount": [30, 5, 12, 20],
    }
)

with thalweg.connect() as connection:
    totals = (
        connection.from_pandas(orders)
        .filter(col("amount") >= 10)
        .group_by(call(domain, col("email")).alias("domain"))
        .select("domain", col("amount").sum().alias("total"))
        .order_by(col("total").desc())
    )
    print(totals.to_pandas())
