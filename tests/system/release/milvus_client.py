"""Milvus's own client, for milvus_test.py. It is a program, because pymilvus needs other versions of gRPC and Protobuf
than the tests have.

    milvus_client.py insert COLLECTION FIRST END    creates the collection if necessary, and adds and flushes these rows
    milvus_client.py check COLLECTION END           fails unless the collection has exactly the rows from 0 to END - 1"""

import random
import sys

import pymilvus
from pymilvus import Collection, CollectionSchema, DataType, FieldSchema

DIMENSIONS = 8
# A search that probes all lists of the index is exact.
LISTS = 16


def vector_of(row):
    """These whole numbers lose nothing in Milvus's floats of 32 bits."""
    return [float(byte) for byte in random.Random(row).randbytes(DIMENSIONS)]


def insert(name, first, end):
    collection = Collection(name, CollectionSchema([FieldSchema("id", DataType.INT64, is_primary=True),
                                                    FieldSchema("vector", DataType.FLOAT_VECTOR, dim=DIMENSIONS)]))
    rows = list(range(first, end))
    collection.insert([rows, [vector_of(row) for row in rows]])
    collection.flush()
    # This call also waits until the new rows are indexed, so that Milvus writes no files after it.
    collection.create_index("vector", {"index_type": "IVF_FLAT", "metric_type": "L2", "params": {"nlist": LISTS}})


def check(name, end):
    collection = Collection(name)
    collection.load()
    found = collection.query("id >= 0", output_fields=["vector"], consistency_level="Strong")
    assert len(found) == end, f"{name} has {len(found)} rows instead of {end}"
    assert {row["id"]: list(row["vector"]) for row in found} == {row: vector_of(row) for row in range(end)}
    wanted = list(range(0, end, 100))
    hits = collection.search([vector_of(row) for row in wanted], "vector", {"metric_type": "L2", "params": {"nprobe": LISTS}},
                             limit=1, consistency_level="Strong")
    assert [nearest[0].id for nearest in hits] == wanted


if __name__ == "__main__":
    pymilvus.connections.connect(host="127.0.0.1", timeout=120)
    {"insert": insert, "check": check}[sys.argv[1]](sys.argv[2], *map(int, sys.argv[3:]))
