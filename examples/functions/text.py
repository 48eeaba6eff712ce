"""A scalar, a table and an aggregate function for `words.sql`."""

from collections.abc import Iterator

from thalweg.functions import AggregateFunction, udaf, udf, udtf


@udf
def initials(name: str) -> str:
    return "".join(part[0] for part in name.split())


@udtf(result_type="ROW<word STRING>")
def words(line: str) -> Iterator[str]:
    yield from line.lower().split()


@udaf
class Longest(AggregateFunction):
    def create_accumulator(self) -> list[str]:
        return [""]

    def accumulate(self, longest: list[str], word: str) -> None:
        longest[0] = max(longest[0], word, key=lambda it: (len(it), it))

    def merge(self, longest: list[str], others: list[list[str]]) -> None:
        for other in others:
            self.accumulate(longest, other[0])

    def get_value(self, longest: list[str]) -> str:
        return longest[0]
