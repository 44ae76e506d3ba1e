/**
 * Checks the tables of test/COVERAGE.md: all 92 scenarios are listed in order, each disk rule has a crash scenario, each
 * other rule has a test, and every quoted test exists.
 */

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect } from 'chai'

const scenarios = 92

function root(): string {
  for (let at = import.meta.dirname; ; at = dirname(at)) {
    if (existsSync(join(at, 'test/COVERAGE.md'))) return at
    if (dirname(at) === at) throw new Error('test/COVERAGE.md is not above the tests')
  }
}

/** Rules of docs/RULES.md that are about the disk. */
const diskRules = ['3', '4', '5', '6', '7', '18']

interface Row {
  readonly number: number
  readonly text: string
  readonly references: readonly { readonly file: string; readonly title: string }[]
  /** What stands there instead of tests. */
  readonly reason: string
}

function rowsOf(markdown: string): Row[] {
  const rows: Row[] = []
  for (const match of markdown.matchAll(/^\| (\d+) \| ([^|]+) \| ([^|]+) \|$/gm)) {
    const [, number, text, covered] = match as unknown as [string, string, string, string]
    const references = [...covered.matchAll(/`([^`]+\.test\.ts)`: "([^"]+)"/g)].map((found) => ({
      file: found[1] as string,
      title: found[2] as string,
    }))
    rows.push({ number: Number(number), text, references, reason: references.length > 0 ? '' : covered })
  }
  return rows
}

describe('test/COVERAGE.md: the map of the scenarios', () => {
  const rows = rowsOf(readFileSync(join(root(), 'test/COVERAGE.md'), 'utf8'))

  it('has every scenario once, in order, with a text', () => {
    const numbers = rows.map((row) => row.number)
    expect(numbers).to.deep.equal(Array.from({ length: scenarios }, (_, i) => i + 1))
    for (const row of rows) expect(row.text.length, `scenario ${row.number}`).to.be.greaterThan(20)
  })

  it('names a test for each, or says why there is none', () => {
    for (const row of rows) {
      if (row.references.length === 0) expect(row.reason, `scenario ${row.number}`).to.match(/^not covered: .{20}/)
    }
  })

  /** The text under a heading, all of whose named tests exist: at least `least`. */
  function sectionOf(heading: string, least: number): string {
    const markdown = readFileSync(join(root(), 'test/COVERAGE.md'), 'utf8')
    const section = new RegExp(`^## ${heading}\\n([\\s\\S]*?)^## `, 'm').exec(markdown)?.[1] ?? ''
    const named = [...section.matchAll(/`(test\/[^`]+\.ts)`: "([^"]+)"/g)]
    expect(named.length).to.be.greaterThanOrEqual(least)
    for (const [, file, title] of named) {
      const path = join(root(), file as string)
      expect(existsSync(path) && readFileSync(path, 'utf8').includes(title as string), `${file}: ${title}`).to.equal(
        true,
      )
    }
    return section
  }

  it('has tests for what the data path promises', () => {
    sectionOf('What the data path promises', 40)
  })

  it('has a crash scenario for each rule of the disk, and what else it names of the disk exists', () => {
    const section = sectionOf('The disk', 20)
    const rules = [...section.matchAll(/^\| rule (\d+) \| [^|]+ \| ([^|]+) \|$/gm)].map(([, rule, cell]) => ({
      rule,
      cell,
    }))
    expect(rules.map(({ rule }) => rule)).to.deep.equal(diskRules)
    for (const { rule, cell } of rules) expect(cell).to.match(new RegExp(`\\(rules? [^)]*\\b${rule}\\b`))
  })

  it('has tests for each other rule', () => {
    const section = sectionOf('The rules of the metadata', 20)
    const rules = [...section.matchAll(/^\| rule (\d+) \|/gm)].map(([, rule]) => rule as string)
    const all = Array.from({ length: 30 }, (_, i) => String(i + 1))
    expect([...rules, ...diskRules].sort()).to.deep.equal(all.sort())
  })

  it('has tests for each rule of erasure coding', () => {
    const rules = sectionOf('The erasure coding rules', 22).match(/^\| erasure rule \d+ /gm)
    expect(rules).to.deep.equal(Array.from({ length: 22 }, (_, i) => `| erasure rule ${i + 1} `))
  })

  it('has tests for each rule of the archive', () => {
    const rules = sectionOf('The archive rules', 11).match(/^\| archive rule \d+ (?=.*`test\/)/gm)
    expect(rules).to.deep.equal(Array.from({ length: 21 }, (_, i) => `| archive rule ${i + 1} `))
  })

  it('has tests for each rule of undo', () => {
    const rules = sectionOf('The undo rules', 12).match(/^\| undo rule \d+ (?=.*`test\/)/gm)
    expect(rules).to.deep.equal(Array.from({ length: 12 }, (_, i) => `| undo rule ${i + 1} `))
  })

  it('names only tests that exist', () => {
    const missing: string[] = []
    for (const { number, references } of rows) {
      for (const { file, title } of references) {
        const path = join(root(), file)
        const source = existsSync(path) ? readFileSync(path, 'utf8').replaceAll("\\'", "'") : ''
        if (!source.includes(title)) missing.push(`${number}: ${file}: ${title}`)
      }
    }
    expect(missing).to.deep.equal([])
  })
})
