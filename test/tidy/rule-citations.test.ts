/** Every rule that code or a test cites by number is stated in the docs, where the top of docs/RULES.md says. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { headingsOf } from '../../src/cli/help/topics.ts'

const read = (path: string): string => readFileSync(path, 'utf8')
const numbersIn = (text: string, pattern: RegExp): number[] => [...text.matchAll(pattern)].map(([, n]) => Number(n))

/** Words before "rule" that name no list. */
const plainWords = /^(and|as|by|for|from|in|of|or|see|to|under|with)?$/
/** These subjects have lists of their own, so a reader could not tell which list a bare number means. */
const subjectsWithLists = /archive|erasure|identity\/|migration|nbd|stripe|volume/
const citation = /(RULES\.md, )?\brules? (\d+(?:(?:, | and | to )\d+)*)/gi

function itemsOf(path: string, anchor: string): number[] {
  const page = read(join('docs', path))
  const headings = headingsOf(page)
  const at = headings.findIndex((heading) => heading.anchor === anchor)
  return at < 0 ? [] : numbersIn(page.slice(headings[at]?.offset, headings[at + 1]?.offset), /^(\d+)\. /gm)
}

/** The numbers in each list, by the name under which it is cited. */
function namedLists(page: string): Map<string, number[]> {
  const lists = new Map<string, number[]>()
  for (const { anchor } of headingsOf(page).filter((heading) => heading.anchor.endsWith('-rules'))) {
    lists.set(anchor.split('-').slice(0, -1).join(' '), itemsOf('RULES.md', anchor))
  }
  for (const [, name = '', path = '', anchor = ''] of page.matchAll(/^\| (\w+) rule \d+ \|.*\((\S+)#(\S+)\)/gm)) {
    lists.set(name, itemsOf(path, anchor))
  }
  return lists
}

describe('citations of rules', () => {
  const page = read('docs/RULES.md')
  const main = numbersIn(page, /^\*\*(\d+)\. /gm)
  const lists = namedLists(page)

  function faultsIn(path: string, source: string): string[] {
    // A citation may continue on the next line of a comment.
    const text = source.replace(/\n *(\*|\/\/) /g, ' ')
    return [...text.matchAll(citation)].flatMap(({ 1: namesPage, 2: cited = '', index }) => {
      const before = text.slice(Math.max(0, index - 40), index).toLowerCase()
      const name = [...lists.keys()].find((one) => before.endsWith(`${one} `))
      const word = /(\w+) $/.exec(before)?.[1] ?? ''
      // A bucket's setting, not a citation.
      if (word === 'lifecycle') return []
      if (name === undefined && namesPage === undefined) {
        if (!plainWords.test(word)) return [`${path}: docs/RULES.md has no list of ${word} rules`]
        if (subjectsWithLists.test(path)) return [`${path}: rule ${cited} needs the name of its list, or the page`]
      }
      const stated = lists.get(name ?? '') ?? main
      const missing = numbersIn(cited, /(\d+)/g).filter((number) => !stated.includes(number))
      return missing.map((number) => `${path}: ${name ?? 'main'} rule ${number} is not stated`)
    })
  }

  it('refer to lists that are numbered without a gap, because Markdown renumbers a list', () => {
    for (const [name, numbers] of lists) {
      expect(numbers, name).to.deep.equal(numbers.map((_, at) => at + 1)).and.not.be.empty
    }
  })

  it('are refused with an unknown number, an unknown list, or no list where several could be meant', () => {
    for (const text of ['(rule 99)', '(server rules 1 and 99)', '(server\n * rule 29)', '(unknown rule 1)']) {
      expect(faultsIn('a.ts', text), text).to.have.length(1)
    }
    expect(faultsIn('archive/a.ts', '(rule 5)')).to.have.length(1)
    expect(faultsIn('archive/a.ts', '(archive rule 5) (docs/RULES.md, rule 27)')).to.deep.equal([])
  })

  it('in code and tests name a rule that the docs state', () => {
    const files = ['bench', 'deploy', 'proto', 'src', 'test', 'tools']
      .flatMap((folder) => readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((one) => join(folder, one)))
      .filter((path) => /\.(tsx?|proto|sh|service)$/.test(path) && !/\/gen\/|rule-citations/.test(path))
    expect(files.flatMap((path) => faultsIn(path, read(path)))).to.deep.equal([])
  })
})
