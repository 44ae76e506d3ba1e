/** Filters, lossless names and the list that overflows to disk. */

import { execFileSync } from 'node:child_process'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { Spool } from '../../../src/cli/data/transfer/bounded.ts'
import { Filter } from '../../../src/cli/data/filter.ts'
import { decodeName, encodeName } from '../../../src/cli/data/local/names.ts'
import { requires } from '../../support/requires.ts'

describe('filter', () => {
  const filterOf = (rules: string): Filter =>
    new Filter({ rules: rules.split(' ').map((rule) => ({ includes: rule.startsWith('+'), glob: rule.slice(1) })) })

  it('selects names by globs, of which the last match wins', () => {
    const cases: [rules: string, selected: string, others: string][] = [
      ['+*.jpg', 'a.jpg d/.b.jpg a\nb.jpg', 'a.jpgx ajpg'],
      ['-* +*.jpg', 'a.jpg d/b.jpg', 'a.txt'],
      ['+*.jpg -*', 'a.jpg d/b.jpg', 'a.txt'],
      ['-*.log +keep.log', 'a.txt d/keep.log', 'a.log a.log/b'],
      ['-tmp/', 'tmp d/tmp', 'tmp/a d/tmp/b'],
      ['-/tmp', 'd/tmp tmp2', 'tmp tmp/a'],
      ['+d/*', 'd/a d/e/f', 'e/d/a'],
      ['+d/**/x', 'd/x d/e/f/x', 'd/ex'],
      ['+?.{jpg,png}', '😀.jpg b.png', 'ab.jpg a.gif'],
      ['+[a-c][!x] +\\*(+) +[', 'ay *(+) [', 'ax dy a/ a(+)'],
    ]
    for (const [rules, selected, others] of cases) {
      const names = `${selected} ${others}`.split(' ')
      expect(
        names.filter((name) => filterOf(rules).selects(name)),
        rules,
      ).to.deep.equal(selected.split(' '))
    }
  })

  it('skips a directory only if no later rule can include something in it', () => {
    const skips = ['-tmp', '+*.jpg -tmp/**', '-tmp +*.jpg', '+*.jpg'].map((rules) =>
      filterOf(rules).excludesAllBelow('tmp/'),
    )
    expect(skips).to.deep.equal([true, true, false, false])
  })

  it('refuses a malformed glob', () => {
    for (const rules of ['-', '-{a', '-[z-a]']) expect(() => filterOf(rules), rules).to.throw('is not a pattern')
  })
})

describe('names that are not UTF-8', () => {
  it('decodes any bytes reversibly', async () => {
    const piece = fc.oneof(
      fc.uint8Array({ maxLength: 4 }),
      fc.string({ unit: 'binary', maxLength: 2 }).map((text) => Buffer.from(text)),
    )
    await fc.assert(
      fc.property(fc.array(piece), (pieces) =>
        encodeName(decodeName(Buffer.concat(pieces))).equals(Buffer.concat(pieces)),
      ),
    )
  })

  requires({ Linux: process.platform === 'linux' }).it('recovers the bytes of command-line arguments', () => {
    const module = new URL('../../../src/cli/data/local/names.js', import.meta.url).href
    const script = `import(${JSON.stringify(module)}).then((names) => console.log(JSON.stringify(names.exactArguments(process.argv.slice(1)))))`
    const line = `"$0" -e "$1" "$(printf 'a\\377')" '' "$(printf 'a\\357\\277\\275')"`
    const out = execFileSync('sh', ['-c', line, process.execPath, script], { encoding: 'utf8' })
    expect(JSON.parse(out)).to.deep.equal(['a\udcff', '', 'a\ufffd'])
  })
})

describe('spool', () => {
  it('returns more values than it keeps in memory, in order and more than once', async () => {
    const spool = new Spool<string>(70)
    const values = Array.from({ length: 3000 }, (_, at) => `${at} 日本語\n\udcff`.repeat(3))
    for (const value of values) spool.push(value)
    for (let round = 0; round < 2; round++) {
      const read: string[] = []
      for await (const value of spool) read.push(value)
      expect(read).to.deep.equal(values)
    }
    spool.close()
  })
})
