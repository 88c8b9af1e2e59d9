"""Random changes to a JSON document, together with the value that it must then have."""

import json
import random
from typing import Any

Command = tuple[Any, ...]


def text(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def merged(target: Any, patch: Any) -> Any:
    if not isinstance(patch, dict):
        return patch
    result = target if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        else:
            result[name] = merged(result.get(name), value)
    return result


class Model:
    """The root has containers that are large enough to be indexed, and padding that delays folding."""

    def __init__(self, key: str, seed: int, padding: int = 0) -> None:
        self.key, self.random = key, random.Random(seed)
        self.root: dict[str, Any] = {
            "padding": "p" * padding, "list": [self.value(1) for _ in range(60)], "small": [],
            "map": {f"k{i}": self.value(1) for i in range(60)}}

    def value(self, depth: int = 0) -> Any:
        kind, size = self.random.randrange(7 if depth < 3 else 4), self.random.randrange(5)
        if kind < 4:
            return (size - 2, size / 4, '"\\]é\n,' * size, self.random.choice([True, None]))[kind]
        if kind == 4:
            return {f"k{self.random.randrange(9)}": self.value(depth + 1) for _ in range(size)}
        return [self.value(depth + 1) for _ in range(size)]

    def create(self) -> Command:
        return ("JSON.SET", self.key, "$", text(self.root))

    def change(self) -> Command:
        step: Any = self.random.choice(["list", "map", "small"])
        path, parent = f"$.{step}", self.root[step]
        while parent and self.random.random() < 0.65:
            step = self.random.choice(list(parent) if isinstance(parent, dict) else range(len(parent)))
            path += f"[{text(step)}]"
            if not isinstance(parent[step], (dict, list)) or self.random.random() < 0.15:
                return self.change_child(path, parent, step)
            parent = parent[step]
        if isinstance(parent, list):
            return self.change_array(path, parent)
        patch = {f"k{self.random.randrange(70)}": self.value() for _ in range(2)}
        command = ("JSON.MERGE", self.key, path, text(patch))
        merged(parent, patch)
        return command

    def change_child(self, path: str, parent: Any, step: Any) -> Command:
        dice = self.random.random()
        if dice < 0.3:
            del parent[step]
            return ("JSON.DEL", self.key, path)
        if dice < 0.8 and type(parent[step]) in (int, float):
            parent[step] += 3
            return ("JSON.NUMINCRBY", self.key, path, 3)
        parent[step] = self.value()
        return ("JSON.SET", self.key, path, text(parent[step]))

    def change_array(self, path: str, array: list[Any]) -> Command:
        dice, index = self.random.random(), self.random.choice([0, len(array), self.random.randint(0, len(array))])
        if array and dice < 0.35:
            del array[index - 1]
            return ("JSON.ARRPOP", self.key, path, index - 1)
        if len(array) > 2 and dice < 0.45:
            array[:] = array[1:-1]
            return ("JSON.ARRTRIM", self.key, path, 1, -2)
        values = [self.value() for _ in range(self.random.randint(1, 2))]
        array[index:index] = values
        return ("JSON.ARRINSERT", self.key, path, index, *map(text, values))


def customer(number: int) -> dict[str, Any]:
    """A generated record of about 500 bytes with 27 leaves."""
    choose = random.Random(number)

    def word(syllables: int) -> str:
        return "".join(choose.choice("bdfgklmnprstvz") + choose.choice("aeiou") for _ in range(syllables))

    first, last = word(3), word(4)
    return {
        "id": number, "name": {"first": first, "last": last}, "email": f"{first}.{last}@example.com",
        "phone": f"+{choose.randrange(10**11)}", "active": choose.random() < 0.8, "visits": choose.randrange(500),
        "created": f"2026-{choose.randint(1, 12):02}-{choose.randint(1, 28):02}T{choose.randrange(24):02}:00:00Z",
        "address": {"street": f"{choose.randrange(200)} {word(4)} street", "city": word(3),
                    "zip": str(choose.randrange(10**5)), "country": choose.choice(["DE", "US", "JP"])},
        "tags": choose.sample(["new", "premium", "mobile", "newsletter", "business"], 3),
        "settings": {"language": choose.choice(["de", "en"]), "theme": "dark", "alerts": choose.random() < 0.5},
        "orders": [{"sku": f"{choose.getrandbits(32):08x}", "quantity": choose.randint(1, 9),
                    "price": choose.randrange(10**4) / 100} for _ in range(3)]}
