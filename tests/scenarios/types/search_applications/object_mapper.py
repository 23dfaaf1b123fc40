"""redis-om's models on hashes and JSON: object_mapper.py PORT write|read."""

import os
import sys
from typing import List

port, phase = sys.argv[1:]
os.environ["REDIS_OM_URL"] = f"redis://127.0.0.1:{port}"  # the import reads it

from redis_om import EmbeddedJsonModel, Field, HashModel, JsonModel, Migrator


class Product(HashModel):
    name: str = Field(index=True)
    price: int = Field(index=True, sortable=True)


class Address(EmbeddedJsonModel):
    city: str = Field(index=True)


class Customer(JsonModel):
    name: str = Field(index=True)
    age: int = Field(index=True, sortable=True)
    bio: str = Field(index=True, full_text_search=True)
    skills: List[str] = Field(index=True)
    address: Address


def names(query):
    return [model.name for model in query.all()]


if phase == "write":
    Migrator().run()
    for name, price in (("tea-pot", 30), ("cup", 5), ("tray", 12)):
        Product(name=name, price=price).save()
    Customer(name="Ann", age=40, bio="Enjoys running", skills=["go", "c"], address=Address(city="San José")).save()
    Customer(name="Bob", age=25, bio="Runs a shop", skills=["c"], address=Address(city="Oslo")).save()

assert names(Product.find(Product.price > 5).sort_by("-price")) == ["tea-pot", "tray"]
assert names(Product.find((Product.name == "tea-pot") | (Product.price < 10)).sort_by("price")) == ["cup", "tea-pot"]
assert names(Customer.find(Customer.bio % "run").sort_by("age")) == ["Bob", "Ann"]
assert names(Customer.find(Customer.skills << ["go"])) == ["Ann"]
assert names(Customer.find(~(Customer.address.city == "San José"))) == ["Bob"]
if phase == "read":
    Migrator().run()  # finds the indexes, and leaves them
    bob = Customer.find(Customer.name == "Bob").first()
    bob.update(age=50)
    assert Customer.find(Customer.age >= 40).count() == 2
    Customer.delete(bob.pk)
    assert names(Customer.find()) == ["Ann"]
print("passed")
