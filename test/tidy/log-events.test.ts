/** docs/reference/logs.md explains every warning and error that the code can log, at its level, and no others. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'

/** Those of the command line are for the person in front of it; the simulator and the web page have no log. */
const without = /^(?:cli|console|sim|web|wire[/]gen)[/]/

function eventsOf(source: string): string[] {
  const calls = source.matchAll(/\b[lL]og\.(warn|error)\(\s*('(?:[^'\\]|\\.)*')?|#logChange\(\s*'(warn)',\s*('[^']*')/g)
  return [...calls].map(([, level, event, said, what]) => `${level ?? said}: ${event ?? what ?? 'no literal'}`)
}

describe('docs/reference/logs.md', () => {
  it('explains every warning and error', () => {
    const files = readdirSync('src', { recursive: true, encoding: 'utf8' })
    const sources = files.filter((file) => file.endsWith('.ts') && !without.test(file))
    const logged = new Set(sources.flatMap((file) => eventsOf(readFileSync(join('src', file), 'utf8'))))
    const rows = readFileSync('docs/reference/logs.md', 'utf8').matchAll(/^\| `([^`]+)` \| (warn|error) \| .+ \|$/gm)
    const explained = [...rows].map(([, event, level]) => `${level}: '${event}'`)
    expect([...logged].sort()).to.deep.equal([...new Set(explained)].sort())
  })
})
