"""Tests config with Pydantic's models. The lint runs this, because Debian 12 lacks Pydantic 2."""

import unittest
from typing import Annotated, Optional

import pydantic
from test_config_types import Database, Mode, build

from keel._live.tree import MisfitError


class Model(pydantic.BaseModel):
    release: str
    password: pydantic.SecretStr
    size: Annotated[int, pydantic.Field(alias="max-size", gt=0, strict=True)]
    db: Optional[Database] = None
    modes: list[Mode] = []


VALUES = {"release": "1.10", "password": "123", "max-size": "5", "other": b"\xff"}


class PydanticTest(unittest.TestCase):
    def test_a_model_gets_texts_and_numbers_by_its_fields(self):
        model = build(Model, {**VALUES, "db/host": "1", "modes": "[7]"})
        self.assertEqual(
            (model.release, model.password.get_secret_value(), model.size, model.db, model.modes),
            ("1.10", "123", 5, Database("1"), [Mode.SEVEN]),
        )

    def test_an_error_names_the_key_but_not_the_value(self):
        with self.assertRaisesRegex(MisfitError, '"shop/db/port"') as caught:
            build(Model, {**VALUES, "db/port": "hunter2"})
        self.assertNotIn("hunter2", str(caught.exception))


if __name__ == "__main__":
    unittest.main()
