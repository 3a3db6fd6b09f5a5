// Generates scripts that call a Lua library function with random arguments, valid or not.
import { array, constantFrom, oneof, sample, tuple } from "fast-check";

const SHOW = `
local function show(value, depth)
  local type = type(value)
  if type == 'number' then return value ~= value and 'nan' or string.format('%.17g', value) end
  if type == 'string' then return (value:gsub('0x%x+', 'address')) end
  if type ~= 'table' then return type == 'boolean' and tostring(value) or type end
  if depth > 4 then return '...' end
  local parts = {}
  for key, item in pairs(value) do
    parts[#parts + 1] = show(key, depth + 1) .. '=' .. show(item, depth + 1)
  end
  return '{' .. table.concat(parts, ',') .. '}'
end
`.replace(/\n/g, " ");

const FUNCTIONS = [
  ..."find match gsub gsub rep sub upper byte char reverse format len"
    .split(" ")
    .map(inside("string")),
  ..."concat remove maxn getn sort".split(" ").map(inside("table")),
  ..."floor max min modf abs ceil frexp".split(" ").map(inside("math")),
  ..."tobit tohex band bor bxor lshift rshift arshift rol ror bswap".split(" ").map(inside("bit")),
  ..."encode decode decode decode".split(" ").map(inside("cjson")),
  ..."pack unpack unpack_one unpack_limit".split(" ").map(inside("cmsgpack")),
  ..."pack unpack".split(" ").map(inside("struct")),
  ..."tostring tonumber type select unpack rawequal rawget rawset next ipairs".split(" "),
];

const NUMBERS = ["0", "1", "2", "3", "-1", "7", "255", "1.5", "-2.25", "65536", "1e15", "0.1"];
const TEXTS = [
  "",
  "a",
  "abc",
  "hello world",
  "10",
  " 12 ",
  "0x1F",
  "a.b-c",
  "%d+",
  "(%w+) ?",
  "%s",
  "l+",
  "l-",
  "[a-l]*",
  "[^%s]+",
  ".-o",
  "^h",
  "o$",
  "()l",
  "%1",
  "<%0>",
  "%%",
  "(a)(b)?",
  "%bhe",
  "%f[%w]",
  "[",
  "[]]",
  "%",
  "ibs",
  ">I2h",
  "!4bi",
  "c2",
  '{"a":[1,2,{"b":null}]}',
  "[1, 2.5,-3e2 ]",
  '"\\\\u00e9\\\\n"',
  "[true,false",
  "\\0\\1\\200\\255",
  "\\147\\1\\2\\3",
  "\\129\\161a\\1",
  "\\202\\63\\128\\0\\0",
];
const OTHERS = [
  "nil",
  "true",
  "false",
  "{}",
  "{1,2,3}",
  "{a=1}",
  "{'x','y'}",
  "{1,nil,3}",
  "{{1},{b={}}}",
];

/** Returns `count` scripts. The seed is fixed, so they are the same in every run. */
export function randomScripts(count: number): Promise<string[]> {
  const texts = TEXTS.map((text) => `'${text}'`);
  const value = oneof(
    constantFrom(...NUMBERS),
    constantFrom(...texts),
    constantFrom(...texts),
    constantFrom(...OTHERS),
  );
  const script = tuple(
    constantFrom(...FUNCTIONS),
    array(value, { minLength: 1, maxLength: 4 }),
  ).map(([name, values]) => {
    const results = `local results = {pcall(${[name, ...values].join(", ")})} local shown = {}`;
    const loop = "for i = 1, table.maxn(results) do shown[i] = show(results[i], 0) end";
    return `${SHOW} ${results} ${loop} return shown`;
  });
  return sample(script, { seed: 7, numRuns: count });
}

function inside(library: string): (name: string) => string {
  return (name) => `${library}.${name}`;
}
