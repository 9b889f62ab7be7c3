import ts from 'typescript'

export function visit(node: ts.Node, take: (node: ts.Node) => void): void {
  take(node)
  ts.forEachChild(node, child => visit(child, take))
}

export const isCallTo = (node: ts.Node, name: string): boolean =>
  ts.isCallExpression(node) && ts.isIdentifier(node.expression) && node.expression.text === name
