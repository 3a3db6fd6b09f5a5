// Rewrites JavaScript so that each block sets a flag when it runs. V8's own block coverage makes a
// simulation several times slower, which would leave too few seeds for a meaningful result.
import { parseSync } from "oxc-parser";

/** The name of the array of flags, which the caller must declare. */
export const FLAGS = "$reached";
/** After any other statement, control may not reach the next one. */
const STRAIGHT = new Set(["ExpressionStatement", "VariableDeclaration"]);
/** These nodes begin before their block, and run only if it does. */
const OWNERS = /Function|^(?:CatchClause|MethodDefinition|Property)$/;

/**
 * Returns the rewritten code, which has the same lines, and the range of the original code for each
 * flag. The innermost range around a token decides whether it has run.
 */
export function instrument(file, code) {
  const { program, errors } = parseSync(file, code, { sourceType: "module", lang: "js" });
  if (errors.length > 0) throw new Error(`${file}: ${errors[0].message}`);
  const [ranges, insertions] = [[], []];
  const flag = (start, end) => `${FLAGS}[${ranges.push([start, end]) - 1}]=1`;
  const visit = (node, parent) => {
    const owner = parent !== null && isOwnedBy(node, parent.node) ? parent.owner : node;
    if (node.type === "BlockStatement") {
      insertions.push([node.start + 1, `${flag(owner.start, node.end)};`]);
    } else if (node.type === "SwitchCase") {
      insertions.push([node.consequent[0]?.start ?? node.end, `${flag(node.start, node.end)};`]);
    }
    const statements =
      node.type === "BlockStatement"
        ? node.body
        : node.type === "SwitchCase"
          ? node.consequent
          : [];
    const optional = optionalPartsOf(node);
    for (const child of childrenOf(node)) {
      const before = statements[statements.indexOf(child) - 1];
      if (before !== undefined && !STRAIGHT.has(before.type))
        insertions.push([child.start, `${flag(child.start, node.end)};`]);
      const isWrapped = optional.includes(child) && child.type !== "BlockStatement";
      const [open, then, close] = child.type.endsWith("Statement") ? "{;}" : "(,)";
      const { start } =
        node.type === "ArrowFunctionExpression" || node.type === "PropertyDefinition"
          ? node
          : child;
      if (isWrapped) insertions.push([child.start, open + flag(start, child.end) + then]);
      visit(child, { node, owner });
      if (isWrapped) insertions.push([child.end, close]);
    }
  };
  visit(program, null);
  let [result, at] = ["", 0];
  for (const [position, text] of insertions.toSorted(([one], [other]) => one - other)) {
    result += code.slice(at, position).concat(text);
    at = position;
  }
  return { code: result + code.slice(at), ranges };
}

function isOwnedBy(node, parent) {
  if (parent.type === "Property" && !parent.method && parent.kind === "init") return false;
  return OWNERS.test(parent.type) && (node === parent.body || node === parent.value);
}

/** Returns the children that may not run although their node does. */
function optionalPartsOf(node) {
  if (node.type === "LogicalExpression") return [node.right];
  if (node.type === "PropertyDefinition") return [node.value];
  if (/^(?:IfStatement|ConditionalExpression)$/.test(node.type))
    return [node.consequent, node.alternate];
  return /^(?:For|While|ArrowFunction)/.test(node.type) ? [node.body] : [];
}

function childrenOf(node) {
  const isNode = (value) => typeof value?.type === "string";
  return Object.values(node)
    .flat()
    .filter(isNode)
    .toSorted((one, other) => one.start - other.start);
}
