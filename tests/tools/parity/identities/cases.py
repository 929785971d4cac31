"""The inputs: known edge cases, followed by combinations from a seeded generator."""

import json
from collections.abc import Callable, Iterator, Sequence
from ipaddress import ip_address
from random import Random
from typing import Any

Case = dict[str, Any]


class Generator:
    """A seeded random generator. It uses only `random()`, whose sequence is the same in every Python release."""

    def __init__(self) -> None:
        self._random = Random(1)

    def choice[T](self, choices: Sequence[T]) -> T:
        return choices[int(self._random.random() * len(choices))]

    def text(self, parts: Sequence[str], max_parts: int, min_parts: int = 0) -> str:
        return "".join(self.choice(parts) for _ in range(self.choice(range(min_parts, max_parts + 1))))


def _der(tag: int, content: bytes) -> bytes:
    size = len(content).to_bytes(1 if len(content) < 256 else 2, "big")
    return bytes([tag]) + (size if len(content) < 128 else bytes([0x80 | len(size)]) + size) + content


def subjects() -> Iterator[Case]:
    """Yields DER-encoded distinguished names in hexadecimal."""
    common_name, unit, email = "550403", "55040b", "2a864886f70d010901"
    types = [common_name, unit, email, "0992268993f22c640119", "0992268993f22c640101", "6983f09da7ebcfdee0c7a1a7b2c094"
             "8cc8f9d776", "883701", *(f"5504{arc:02x}" for arc in (4, 5, 6, 7, 8, 9, 10, 12, 17, 42, 97))]  # fmt: skip
    encodings = {0x0C: "utf-8", 0x13: "ascii", 0x14: "latin-1", 0x16: "ascii", 0x1B: "ascii", 0x1E: "utf-16-be"}
    encodings |= {0x12: "ascii", 0x1A: "ascii", 0x1C: "utf-32-be", 0x04: "utf-8"}
    parts = ["alice", "CN=admin", "a@b.org", "42", "  ", *" ,=+<>#;\"\\/'\0\r\n\t\x7füß東😀"]

    def attribute(oid: str, text: str, tag: int = 0x0C) -> bytes:
        return _der(0x30, _der(0x06, bytes.fromhex(oid)) + _der(tag, text.encode(encodings[tag], "replace")))

    def name(*rdns: Sequence[bytes]) -> Case:
        return {"input": _der(0x30, b"".join(_der(0x31, b"".join(rdn)) for rdn in rdns)).hex()}

    yield name()
    yield name([attribute(unit, "CN=admin")], [attribute(common_name, "alice")])
    yield name([attribute(common_name, "x" * 300)], [attribute(email, "y" * 130, 0x16)])
    yield from (name([attribute(oid, "42", 0x13)]) for oid in types)
    yield from (name([attribute(common_name, "Müller", tag)]) for tag in encodings)
    yield from (name([attribute(common_name, f"{part}a{part}b{part}")]) for part in parts)
    generator = Generator()
    tags = [0x0C] * 10 + list(encodings)

    def rdn() -> list[bytes]:
        count = generator.choice([1, 1, 1, 2])
        return [
            attribute(generator.choice(types), generator.text(parts, 4), generator.choice(tags)) for _ in range(count)
        ]

    for _ in range(150):
        yield name(*(rdn() for _ in range(generator.choice([1, 2, 3]))))


def addresses() -> Iterator[Case]:
    """Yields the bytes of IP addresses in hexadecimal."""
    for text in ("127.0.0.1", "10.0.0.255", "::", "::1", "2001:db8::1", "::ffff:10.1.2.3", "::10.1.2.3", "fe80::1"):
        yield {"input": ip_address(text).packed.hex()}
    generator = Generator()
    for _ in range(30):
        yield {"input": generator.text(["0000", "0000", "0001", "00ab", "0db8", "ffff"], 8, 8)}


def jaas() -> Iterator[Case]:
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    for text in [
        'required /* user_a="x" user_b="y" */ user_c="z";',
        "REQUIRED user_a='x' user_b=\"y\";",
        'required user_a="x"; // user_b="y"',
        'required user_a="x" /* unterminated ;',
        'required user_a="x";;',
        f'required user_a="x"; {module} required user_b="y";',
        'required user_a@example.org="x";',
        'required "user_a@example.org"="x";',
        'required user_a="unterminated\nuser_b="y";',
        'required user_a="x" 1.2="y" -="z" -.5="w";',
        'required user_a="x" 1.2.3="y";',
        'required # user_a="x"\n;',
        'required user_a="x"',
        "required user_a=1234;",
        "required user_a=ab/cd\n;",
        '"optional";',
        'user_a="x";',
        "mandatory;",
        ";",
    ]:
        yield {"input": f"{module} {text}"}
    generator = Generator()
    gaps = [" ", " ", "\n", "\t", "\r\n", "/**/", "/* user_x='x'; */", '// user_y="y"\n', "/ '\r", "/*/ * */"]
    names = ["user_a", "user_b.c-d", "user_$1", "user_ü", "'user_e f'", '"user_g@h"', "username", "User_i"]
    quoted = ["pw", "7", " ", ";", "=", "//", "/*", "ü", "😀", r"\\", r"\"", r"\'", r"\n", r"\a", r"\v", r"\q", r"\101"]
    quoted += [r"\7", r"\477", r"\u0041", "\\\n"]
    unquoted = ["pw", "pw", "x9", "_", "$", ".", "-", "1", "ü", "@"]

    def option() -> str:
        quote = generator.choice(['"', '"', "'", "'", ""])
        value = generator.text(quoted if quote else unquoted, 3, 1)
        around = generator.text(gaps, 1)
        return f"{generator.text(gaps, 2, 1)}{generator.choice(names)}{around}={around}{quote}{value}{quote}"

    for _ in range(120):
        flag = generator.choice(["required", "Requisite", "SUFFICIENT", "optional"])
        options = "".join(option() for _ in range(generator.choice([1, 2, 3])))
        yield {"input": f"{generator.text(gaps, 1)}{module} {flag}{options};{generator.text(gaps, 1)}"}


def rules() -> Iterator[Case]:
    names = ["CN=Alice-1.x,OU=Sales,O=Acme", r"CN=alice,OU=CN\=admin", "CN=J\u00fcrgen \u212a", "CN=a/b_c]", "CN=aa\n"]
    patterns = r"""
        ^CN=(.*?),OU=(.*?),.*$   ^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$   ^CN=([\w-.]+).*   ^CN=(\p{Alnum}+).*   (.*)   CN=(.*?)
        ^CN=(?!alice)([^,]+).*   .*(?<=OU=)(\w+).*   .*(?<!\\)=(\w+).*   .*(?<=O=|OU=)(.*)   ^CN=(\w)\1\s   (?s)CN=(.*)
        (?i)cn=([a-z]+).*   (?i)cn=(.*)k   (?iu)cn=(.*)k   (?i:cn)=(A.*)   (?i)CN=(?-i)(a.*)   (?U)CN=(\w+).*
        (?i)CN=([^a]+).*   (?i)CN=(\p{Lower}+).*   \QCN=\E(.*)   CN=([\Qa-\E]+).*   CN=(\p{L}+).*   CN=(\pL+).*
        CN=(\p{IsAlphabetic}+).*   CN=(\p{IsLatin}+).*   CN=(\p{javaLowerCase}+).*   CN=(\P{Punct}+).*   CN=(\S+)\h.*
        CN=([a-z&&[^l]]+).*   CN=([^a[b]]+).*   CN=([]a\/b_c]+)   CN=([a-]+).*   CN=([+--A-z]+).*   CN=([~~a||&]+).*
        CN=(\w++).*   CN=(?>(\w+)).*   CN=(\w{2,3}?).*   CN=(\x41|\u0061|\0112|\x{4a}).*   CN=(a\/b).*   CN=(.*)$\n
        CN=(.*)\Z\R   (?m)CN=(.*)$\cJ   \ACN=(.*)\z   CN=(.+?)\b.*   CN\=(\<?.*)   CN=(?<user>\w)\k<user>\v   CN=(.*)}?
        CN=(   CN=[a   CN=[z-a]   *CN   CN=\y   CN=a{   CN=\p{Nothing}   CN=a)(b   CN=(?#comment)(.*)
    """
    texts = [f"RULE:{pattern}/<$1>/" for pattern in patterns.split()]
    texts += ["RULE:(?x) CN = ( [a-z ]+ ) .* # the rest/$1/"]
    replacements = ["$1@$2", "$2x", "$12", "$3", "$0", "$01", "${user}", "${other}", r"\$1\/\\", "$", "$x", "", "a,b"]
    texts += [f"RULE:^CN=(?<user>[^,]*)(,.*)?$/{replacement}/" for replacement in replacements]
    texts += [
        "",
        "DEFAULT",
        " DEFAULT , ,",
        ",DEFAULT",
        "default",
        "DEFAULT DEFAULT",
        "RULE:a",
        "RULE:a/b",
        "RULE:.*/$1/",
    ]
    texts += ["RULE:^(.*)$/$1/L", "RULE:^(.*)$/$1/U", "RULE:^(.*)$/$1/LU", "RULE:.*Sales.*/a/,\n RULE:.*K/b/ ,DEFAULT"]
    for text in texts:
        yield {"input": text, "names": names}
    generator = Generator()
    atoms = [".", "a", "B", r"\w", r"\W", r"\d", r"\s", "[a-c]", "[^,]", r"[\w-.]", r"[^\d\s]", r"\p{Upper}", "(a|B.)"]
    atoms += [r"\.", "-", "(?:.a)", "(.)"]
    parts = [atom + quantifier for atom in atoms for quantifier in ("", "*", "+", "?", "*?", "+?", "*+", "{1,2}")]
    parts += ["(?=a)", "(?!B)", "(?<=a)", "(?i)", "$"] * 4
    for _ in range(100):
        pattern = f"{generator.choice(['^', ''])}({generator.text(parts, 2, 1)}){generator.text(parts, 1)}"
        pattern += generator.choice([".*", ".*$", ".*?"])
        generated = [generator.text("aaBBbA1-., ü", 5, 1) for _ in range(4)]
        yield {"input": f"RULE:{pattern}/<$1>/{generator.choice(['', 'L', 'U'])}", "names": generated}


def tokens() -> Iterator[Case]:
    """Claims, additional header parameters and the expected audience. Each side signs the token with its own key."""
    past, future = 1_000_000_000, 4_000_000_000

    def case(header: str = "", audience: str = "", without: str = "", **claims: Any) -> Case:
        claims = {"sub": "alice", "iat": past, "exp": future} | claims
        claims.pop(without, None)
        return {"input": json.dumps(claims), "header": header, "audience": audience}

    yield from (case(without=name) for name in ("", "sub", "iat", "exp"))
    for audience in ("", "kafka,other"):
        yield case(audience=audience)
        for value in ("kafka", "payroll", "Kafka", "", ["payroll", "kafka"], ["kafka", 1], [], 1, None):
            yield case(audience=audience, aud=value)
    for name in ("exp", "nbf", "iat"):
        for value in (past, future, past + 0.5, future + 0.5, str(past), str(future), -1, True, None):
            yield case(**{name: value})
    yield from (
        case(sub=value) for value in ("", " ", " admin ", "\tadmin\0", "\u00a0admin", "a b", 7, ["alice"], None)
    )
    yield from (case(**{name: value}) for name in ("iss", "jti") for value in ("text", 7, None))
    for header in ('"crit":["x"],"x":1', '"crit":["exp"]', '"crit":"x"', '"x":1', '"typ":"at+jwt"'):
        yield case(header=f",{header}")


KINDS: dict[str, Callable[[], Iterator[Case]]] = {
    generate.__name__: generate for generate in (subjects, addresses, jaas, rules, tokens)
}
