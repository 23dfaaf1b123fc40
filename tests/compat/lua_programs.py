"""Random Lua programs for EVAL: they run commands, convert what these answer, catch errors, and use the libraries that scripts
have. A program's result does not depend on the order of a hash table, which is each interpreter's own."""

# What every program begins with. `keep` returns a value as it is, `tell` as a text with the order taken out.
PRELUDE = r"""local kept = {}
local function text(v, depth)
  if type(v) == 'table' then
    if depth > 30 then return '...' end
    local parts = {}
    for k, x in pairs(v) do parts[#parts + 1] = text(k, depth + 1) .. '=' .. text(x, depth + 1) end
    table.sort(parts)
    return '{' .. table.concat(parts, ',') .. '}'
  end
  if type(v) == 'number' then return v ~= v and 'nan' or string.format('%.17g', v) end
  if type(v) ~= 'string' then return type(v) == 'boolean' and tostring(v) or type(v) end
  if #v > 200 then return '#' .. #v .. redis.sha1hex(v) end
  return '"' .. v:gsub('[^%w _.:-]', function(c) return '\\' .. c:byte() end) .. '"'
end
local function keep(v) if v == nil then v = 'nil' end kept[#kept + 1] = v end
local function tell(...)
  for i = 1, select('#', ...) do kept[#kept + 1] = text((select(i, ...)), 0) end
end"""

# Commands whose replies are the same in every correct server. Letters stand for keys of a type, see `_word`.
_COMMANDS = """
SET s v|SET s n|SET s v GET|SET s v XX|SET s v NX|SET s v EX 1000|GET s|GETDEL s|GETSET s v|APPEND s v|STRLEN s|INCR s|INCRBY s i|DECR s
INCRBYFLOAT s f|SETRANGE s 3 v|GETRANGE s 0 i|MSET s v s v|MGET s s a|SETBIT s 7 1|GETBIT s 7|BITCOUNT s|SETNX s v|LPUSH l v v|RPUSH l v
LPOP l|RPOP l 2|LRANGE l 0 -1|LLEN l|LINDEX l i|LSET l 0 v|LREM l 0 v|LINSERT l BEFORE v v|LMOVE l l LEFT RIGHT|LTRIM l 0 3|LPOS l v
RPOPLPUSH l l|SADD t m m|SREM t m|SCARD t|SISMEMBER t m|SMISMEMBER t m m|SMOVE t t m|SINTERCARD 2 t t|SUNIONSTORE t t t|HSET h m v m v
HGET h m|HMGET h m m|HDEL h m|HLEN h|HEXISTS h m|HINCRBY h m i|HINCRBYFLOAT h m f|HSETNX h m v|HSTRLEN h m|ZADD z f m f m|ZADD z INCR f m
ZADD z XX CH f m|ZINCRBY z f m|ZSCORE z m|ZMSCORE z m m|ZRANGE z 0 -1|ZRANGE z 0 -1 WITHSCORES|ZRANGEBYSCORE z -inf +inf WITHSCORES
ZREM z m|ZRANK z m|ZCARD z|ZPOPMIN z|ZPOPMAX z 2|ZCOUNT z -inf +inf|ZUNION 2 z z WITHSCORES|ZDIFF 2 z z|GEOADD z 13.5 38.1 m|GEOPOS z m
GEODIST z m m|XADD x 5-* m v|XADD x 1-1 m v|XLEN x|XRANGE x - +|XREAD COUNT 2 STREAMS x 0|XDEL x 5-0|XTRIM x MAXLEN 3
XGROUP CREATE x m 0 MKSTREAM|XACK x m 5-0|PFADD s m|PFCOUNT s|DEL a a|UNLINK a|EXISTS a a|TYPE a
EXPIRE a 1000|PERSIST a|EXPIRE a -1|PEXPIREAT a 1|RENAME a a|RENAMENX a a|COPY a a|COPY a a REPLACE|MOVE a 1|DBSIZE|ECHO v|PING|PING v
SELECT 1|SELECT 0|SELECT 99|SWAPDB 0 1|FLUSHDB|PUBLISH m v|MULTI|EXEC|WATCH a|SUBSCRIBE m|EVAL v 0|NOSUCH v|GET|GET s s|SET s
CONFIG GET maxmemory|CLIENT GETNAME|CLIENT ID x|DEBUG SLEEP 0|MONITOR|AUTH v|HELLO 3|RESET|QUIT|SCRIPT LOAD v|FUNCTION LIST
COMMAND COUNT x|BITFIELD s GET u4 0 INCRBY i5 2 1|BITFIELD s OVERFLOW FAIL INCRBY u2 0 3|LCS s s|LCS s s LEN
SUBSTR s 0 1|READONLY|ASKING
""".replace("\n", "|").strip("|").split("|")  # fmt: skip

_NUMBERS = """0 1 -1 2 3 7 15 16 31 32 33 127 128 129 255 256 -32 -33 -127 -128 -129 32767 32768 -32768 -32769 65535 65536 2147483647
2147483648 -2147483648 -2147483649 4294967295 4294967296 4294967297 9007199254740991 9007199254740993 -9007199254740993 1e15 1e17
9223372036854774784 9223372036854775808 -9223372036854775808 18446744073709551616 1e30 -1e30 1e300 5e-324 0.1 0.5 1.5 -1.5 2.5 3.999
-3.999 1e-7 123456.789 3.14159265358979 (1/3) (1/0) (-1/0) 1.17e-38 3.5e38""".split()

_JSON = """{} [] null true false 0 -0 1 1.5 -1e5 1E400 1e-400 12345678901234567890 0x10 01 1. .5 - + NaN Infinity -Infinity nan inf
"" "a" "\\u0041" "\\ud83d\\ude00" "\\ud83d" "\\u00e9" "\\n\\t\\/\\"" "\\x" "tab	in" [1,2,3] [1,[2,[3]]] [null,1] {"a":1} {"a":{"b":[{}]}}
{"1":2} {a:1} {"a"} {"a":} [1,] [,1] {"a":1,} [1 [1}] tru nulll "open [1]x """.split()  # fmt: skip


def quoted(data):
    """Bytes as a Lua string."""
    return '"' + "".join(chr(c) if chr(c).isalnum() and c < 128 or chr(c) in " .:-_" else f"\\{c:03d}" for c in data) + '"'


class Programs:
    def __init__(self, random):
        self.random = random

    def pick(self, *choices):
        return self.random.choice(choices)

    def number(self):
        draw = self.random.random()
        if draw < 0.7:
            return self.random.choice(_NUMBERS)
        if draw < 0.8:
            return str(self.random.randrange(-(1 << 33), 1 << 33))
        return repr(self.random.uniform(-1000, 1000)) if draw < 0.9 else str(self.random.randrange(-40, 300))

    def string(self):
        draw = self.random.random()
        if draw < 0.03:
            return f'string.rep("ab", {self.pick(16, 127, 128, 129, 32767, 32768, 40000)})'
        if draw < 0.1:
            return quoted(b"x" * self.pick(15, 16, 31, 32, 33))
        if draw < 0.25:
            return quoted(self.random.randbytes(self.random.randrange(1, 12)))
        return quoted(self.pick(b"", b"a", b"b", b"12", b"1.5", b"-7", b"0x10", b" 5 ", b"abc", b"a b", b"a\r\nb"))

    def value(self, depth=0, one_key=False):
        """An expression; with `one_key` no table has two keys that a hash table could order."""
        draw = self.random.random()
        if draw < 0.35 or depth > 4:
            return self.number()
        if draw < 0.6:
            return self.string()
        if draw < 0.7:
            return self.pick("true", "false", "true", "false", "nil", "cjson.null")
        inner = [self.value(depth + 1, one_key) for _ in range(self.pick(0, 1, 2, 3, 3, 16 if depth == 0 else 2))]
        inner = ["1" if item == "nil" else item for item in inner]
        if draw < 0.87:
            return "{" + ", ".join(inner) + "}"
        keys = [self.pick("a", "b", '["c d"]', "[1]", "[2]", "[5]", "[0]", "[-1]", "[1.5]", "[1e10]", "e") for _ in inner]
        pairs = dict(zip(keys, inner))
        if one_key:
            pairs = dict(list(pairs.items())[:1])
        if {"[1e10]"} < pairs.keys() <= {"[1e10]", "[1]", "[2]", "[5]"}:
            pairs["e"] = "1"  # or Redis's cjson may write an array without the large key (docs/reference/compatibility.md)
        return "{" + ", ".join(f"{key}={item}" for key, item in pairs.items()) + "}"

    def values(self, most=3, one_key=False):
        return ", ".join(self.value(1, one_key) for _ in range(self.random.randrange(most + 1)))

    # ---- libraries

    def library_call(self):
        return self.pick(self._cmsgpack, self._cjson, self._struct, self._bit, self._plain)()

    def _cmsgpack(self):
        draw = self.random.random()
        if draw < 0.35:
            return f"cmsgpack.pack({self.values(3, one_key=True)})"
        if draw < 0.6:
            return f"cmsgpack.unpack(cmsgpack.pack({self.values(3)}))"
        packed = f"cmsgpack.pack({self.values(4, one_key=True)})" if draw < 0.8 else quoted(self._packed())
        offset, limit = self.pick(0, 0, 1, 2, 5, -1, 1000, "'x'"), self.pick(0, 1, 2, 3, -1, 1000)
        return self.pick(f"cmsgpack.unpack({packed})", f"cmsgpack.unpack_one({packed}, {offset})",
                         f"cmsgpack.unpack_limit({packed}, {limit}, {offset})", f"cmsgpack.unpack_one({packed})",
                         f"cmsgpack.unpack(string.sub({packed}, 1, {self.pick(0, 1, 2, 5, -2)}))")  # fmt: skip

    def _packed(self):
        """Message pack by hand, so that also comes what nobody packs here."""
        heads = [b"\xc0", b"\xc1", b"\xc2", b"\xc3", b"\xc4\x01", b"\xc5\x00\x01", b"\xc6\x00\x00\x00\x01", b"\xc7\x01\x02", b"\xca\x3f\xc0\x00\x00",
                 b"\xcb\x3f\xf8" + bytes(6), b"\xcc\xff", b"\xcd\xff\xff", b"\xce" + b"\xff" * 4, b"\xcf\x7f" + b"\xff" * 7, b"\xd0\x80", b"\xd1\x80\x00",
                 b"\xd2\x80" + bytes(3), b"\xd3\x80" + bytes(7), b"\xd4\x01", b"\xd9\x02ab", b"\xda\x00\x01a", b"\xdb\x00\x00\x00\x01a", b"\xdc\x00\x02",
                 b"\xdd\x00\x00\x00\x01", b"\xde\x00\x01", b"\xdf\x00\x00\x00\x01", b"\x81", b"\x82", b"\x92", b"\xa1a", b"\x7f", b"\xe0", b"\x01"]  # fmt: skip
        return b"".join(self.random.choice(heads) for _ in range(self.random.randrange(1, 7)))

    def json(self):
        draw = self.random.random()
        if draw < 0.6:
            return self.random.choice(_JSON).encode()
        text = b'{"a":[1,2.5,"x\\u00e9",null,true,{"b":-3e2}]}'
        at = self.random.randrange(len(text))
        return text[:at] + self.random.choice(b'[]{}",:0e-. \x00'.split(b"\n") + [b"", b"[", b'"', b"}", b"\\", b"9"]) + text[at + 1 :]

    def _cjson(self):
        draw = self.random.random()
        if draw < 0.35:
            return f"cjson.encode({self.value(1, one_key=True)})"
        if draw < 0.5:
            return f"cjson.decode(cjson.encode({self.value(1)}))"
        if draw < 0.8:
            return f"cjson.decode({quoted(self.json())})"
        if draw < 0.87:
            depth = self.pick(1, 10, 900, 999, 1000, 1001, 1500)
            return self.pick(f"cjson.decode(string.rep('[', {depth}) .. string.rep(']', {depth}))",
                             f"(function() local t = {{}} for i = 2, {depth} do t = {{t}} end return cjson.encode(t) end)()")  # fmt: skip
        return self.pick("cjson.encode_sparse_array(true)", "cjson.encode_sparse_array(false, 2, 3)", "cjson.encode_sparse_array()",
                         "cjson.encode_sparse_array('x')", "cjson.encode_max_depth(5)", "cjson.encode_max_depth(0)", "cjson.encode_max_depth(1000)",
                         "cjson.decode_max_depth(5)", "cjson.decode_max_depth()", "cjson.decode_max_depth(1000)", "cjson.encode_number_precision(3)",
                         "cjson.encode_number_precision(14)", "cjson.encode_number_precision(17)", "cjson.encode_number_precision(20)",
                         "cjson.encode_keep_buffer(false)", "cjson.encode_invalid_numbers(true)", "cjson.encode_invalid_numbers('null')",
                         "cjson.encode_invalid_numbers(false)", "cjson.decode_invalid_numbers(false)", "cjson.decode_invalid_numbers(true)",
                         "cjson.encode()", "cjson.decode()", "cjson.encode(1, 2)", "cjson.decode(1)", "cjson.encode({[1]=1, [20]=2})")  # fmt: skip

    def _format(self):
        codes = ("b", "B", "h", "H", "l", "L", "T", "i", "I", "i1", "I1", "i2", "I3", "i4", "I4", "i8", "I8", "I16", "i32", "f", "d", "s", "x", "c1", "c0", "c3", "<", ">", "=", "!", "!4", "!3", "!8", " ", "z", "n")  # fmt: skip
        return "".join(self.random.choice(codes) for _ in range(self.random.randrange(1, 6)))

    def _struct(self):
        form = self._format()
        arguments = "".join(", " + self.pick(self.number, self.number, self.string)() for _ in range(self.random.randrange(1, 6)))
        draw = self.random.random()
        if draw < 0.4:
            return f"struct.pack('{form}'{arguments})"
        if draw < 0.6:
            return f"struct.unpack('{form}', struct.pack('{form}'{arguments}))"
        if draw < 0.85:
            position = self.pick("", "", ", 1", ", 2", ", 0", ", -1", ", 1000", ", 4294967297", ", 2147483647")
            return f"struct.unpack('{form}', {quoted(self.random.randbytes(self.random.randrange(0, 40)))}{position})"
        return f"struct.size('{form}')"

    def _bit(self):
        name = self.pick("tobit", "tohex", "bnot", "band", "bor", "bxor", "lshift", "rshift", "arshift", "rol", "ror", "bswap")
        finite = [self.number() for _ in range(self.random.randrange(0 if self.random.random() < 0.05 else 1, 4))]
        # Beyond 2^51 the library's own text leaves the result open.
        finite = ["5" if "(" in n or abs(float(n)) >= 2**51 or float(n) % 1 else n for n in finite]
        if name == "tohex":
            finite[1:] = [str(self.pick(0, 1, 4, 8, 12, -3, -8, -20))] if len(finite) > 1 else []
        return f"bit.{name}({', '.join(finite)})"

    def _plain(self):
        """What Lua itself has."""
        number, string = self.number(), self.string()
        return self.pick(f"tonumber({string})", f"tostring({self.pick('1', '1.5', '1e15', '1e100', 'true', 'nil', '-0.5')})", f"#{string}",
                         f"string.format('%d', {self.pick('1', '-5', '3.0', string)})", f"string.format('%5.2f|%s|%x', {self.pick('1.005', '2.5')}, 'a', 255)",
                         f"({string}):upper()", f"({string}):rep(2)", f"string.sub({string}, {self.pick(1, -2, 2)})", f"string.find({string}, 'b')",
                         f"string.byte({string}, 1, 3)", f"math.floor({number})", f"math.max(1, {number})", f"table.concat({{1, 2, {string}}}, ',')",
                         f"unpack({{1, 2, {string}}})", f"select('#', {self.values()})", f"redis.sha1hex({string})", f"type({self.value()})",
                         "string.gsub('hello world', 'o', '0', 1)", f"redis.error_reply({string})", f"redis.status_reply({string})",
                         f"{number} + {string}", f"{string} .. {number}", f"{self.value()} < {number}", f"({self.value()}).a", f"({self.value()})()")  # fmt: skip

    # ---- commands

    def command(self):
        """The arguments of redis.call."""
        return ", ".join(self._word(word, first) for first, word in enumerate(self.random.choice(_COMMANDS).split()))

    def _word(self, word, position):
        if position == 0:
            return quoted((word if self.random.random() < 0.5 else word.lower()).encode())
        if self.random.random() < 0.01:
            return self.pick("nil", "true", "{}", "1.5", "KEYS[9]", "''")
        if len(word) > 1 or not word.isalpha():
            return quoted(word.encode())
        if word == "a":
            word = self.pick(*"slthzx")
        if word in "slthzx":
            return self.pick("KEYS[1]", "KEYS[2]") if self.random.random() < 0.1 else quoted(f"{word}{self.pick(1, 1, 2)}".encode())
        if word == "m":
            return self.pick("'m1'", "'m2'", "'m3'", "ARGV[1]")
        if word == "i":
            return self.pick("0", "1", "-1", "2", "10", "'3'", "9007199254740993")
        if word == "f":
            return self.pick("1", "1.5", "'2.25'", "-3", "0.25", "1e10", "3.0")
        return self.pick(
            "ARGV[1]", "ARGV[2]", "'v'", "'12'", "#kept", self.string(), self.pick("5", "1.5", "-0.25", "1e15", "123456789012")
        )

    def statement(self):
        draw = self.random.random()
        if draw < 0.3:
            return f"keep(redis.pcall({self.command()}))"
        if draw < 0.5:
            return f"tell(pcall(redis.call, {self.command()}))"
        if draw < 0.6:
            return f"redis.call({self.command()})"
        if draw < 0.63:
            return f"for i = 1, {self.pick(2, 5, 130)} do redis.pcall('rpush', KEYS[1], i) end"
        if draw < 0.66:
            return f"redis.setresp({self.pick(2, 3, 3, 3, 4)})"
        if draw < 0.68:
            return f"redis.set_repl(redis.{self.pick('REPL_ALL', 'REPL_NONE', 'REPL_AOF', 'REPL_SLAVE')})"
        if draw < 0.72:
            return f"tell(pcall(function() error({self.value()}{self.pick('', '', ', 0', ', 2')}) end))"
        if draw < 0.74:
            return self.pick(
                "undefined = 1",
                "tell(undefined)",
                "KEYS[3] = 'x' ARGV[1] = 'changed'",
                "redis.call = nil",
                "math.x = 1",
                "local x = nil; x.y = 1",
            )
        return f"tell(pcall(function() tell({self.library_call()}) end))"

    def ending(self):
        draw = self.random.random()
        if draw < 0.6:
            return "return kept"
        if draw < 0.65:
            # A table without a text in it ends some versions of the reference.
            return self.pick(
                "error({err='MY fault'})", "error({err='fault', x=1})", "error('fault')", "error('A b', 0)", "error(12)", "error(nil)"
            )
        if draw < 0.75:
            return f"return redis.{self.pick('call', 'pcall')}({self.command()})"
        if draw < 0.85:
            return self.pick("return {ok='fine'}", "return {err='MY fault'}", "return {double=1.25}", "return {map={a=1}}", "return {set={a=true}}",
                             "return {big_number='123'}", "return {verbatim_string={format='txt', string='x'}}", "return {1, {2, {3}}, 'x', false, true}",
                             "return redis.error_reply('X y')", "return redis.status_reply('fine')", "")  # fmt: skip
        return f"return {self.value(one_key=True)}"

    def program(self):
        """Its lines: each but the first can be left out."""
        head = self.pick(*["#!lua"] * 2, "#!lua flags=no-writes", "#!lua flags=allow-oom") if self.random.random() < 0.1 else ""
        lines = [self.statement() for _ in range(self.pick(1, 2, 3, 5, 8))]
        return [f"{head}\n{PRELUDE}" if head else PRELUDE, *lines, self.ending()]
