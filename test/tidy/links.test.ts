/** Links in the Markdown files resolve, and the repository paths that docs, src and deploy name exist. */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { headingsOf } from '../../src/cli/help/topics.ts'
import { healthCodes } from '../../src/model/health-codes.ts'

const read = (path: string): string => readFileSync(path, 'utf8')

function filesIn(...folders: string[]): string[] {
  return folders
    .flatMap((folder) => readdirSync(folder, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
}

/** Whether the file exists and, if the target has an anchor into a Markdown file, has that heading. */
function resolves(target: string): boolean {
  const [path = '', anchor] = target.split('#')
  if (!existsSync(path)) return false
  if (anchor === undefined || !path.endsWith('.md')) return true
  return headingsOf(read(path)).some((heading) => heading.anchor === anchor)
}

describe('links', () => {
  const pages = [...readdirSync('.'), ...filesIn('bench', 'docs', 'test')].filter((path) => path.endsWith('.md'))

  it('in Markdown files resolve, with their anchors', () => {
    const broken = pages.flatMap((page) => {
      const prose = read(page).replace(/^```[^]*?^```|`[^`\n]*`/gm, '')
      return [...prose.matchAll(/\]\((?![a-z]+:)([^)\s]+)\)/g)]
        .map(([, link = '']) => link)
        .filter((link) => !resolves(link.startsWith('#') ? page + link : join(dirname(page), link)))
        .map((link) => `${page}: ${link}`)
    })
    expect(broken).to.deep.equal([])
  })

  it('to files of the repository name files that exist', () => {
    const paths = /(?<![\w/.-])(?:deploy|docs|src|test|tools)\/[\w/.@-]+\.(?:md|tsx?|ya?ml|json|mjs|sh)\b(?:#[\w-]+)?/g
    const files = new Set([...pages, ...filesIn('deploy', 'src'), 'docker-compose.yml'])
    const missing = [...files].flatMap((file) =>
      (read(file).match(paths) ?? []).filter((path) => !resolves(path)).map((path) => `${file}: ${path}`),
    )
    expect(missing).to.deep.equal([])
  })

  it('to results of benchmarks name files that exist, although Git ignores new ones', () => {
    const names = pages.flatMap((page) => read(page).match(/[\w-]+-\d{8}T\d{4}\.json/g) ?? [])
    expect(names.filter((name) => !existsSync(join('bench/results', name)))).to.deep.equal([])
  })

  it('of health codes name a section that exists', () => {
    const targets = Object.values(healthCodes).map(({ page }) => `docs/operating/${page}`)
    expect(targets.filter((target) => !resolves(target))).to.deep.equal([])
  })
})
