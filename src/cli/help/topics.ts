/**
 * Help topics: the pages of docs/operating and docs/reference, and three of docs/. The package ships them beside dist/.
 *
 * A topic is a page (`nodes`) or one of its sections (`nodes/drain`). A slash separates them because some shells treat
 * `#` as a pattern.
 */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { isMissingFile } from '../../config/small-file.ts'
import type { Terminal } from '../progress.ts'

const docs = new URL('../../../../docs/', import.meta.url)
const folders = ['operating', 'reference']
/** The pages for users in docs/ itself. The others there are about the code. */
const topPages = ['GUARANTEES.md', 'SECURITY.md', 'VOLUMES.md']
/** Pages whose file name is not a usable topic. */
const renamed = new Map([
  ['operating/README', 'operating'],
  ['reference/configuration', 'options'],
  ['GUARANTEES', 'guarantees'],
  ['SECURITY', 'security'],
  ['VOLUMES', 'volumes'],
])
/** Former pages and sections that the messages and alerts of earlier releases name. */
const moved = new Map([
  ['corruption', 'disks/corruption'],
  ['disks/separate-nodes', 'processes/disks'],
  ['full-disk', 'disks/full-disks'],
  ['install/upgrades', 'upgrade'],
  ['lose-a-node', 'nodes/node-down'],
  ['lose-meta', 'metadata/meta-nodes-down'],
  ['metadata/witness', 'processes/witness'],
  ['placement', 'nodes/placement'],
  ['replace-a-disk', 'disks'],
  ['replace-a-meta-node', 'metadata/replacement'],
  ['securing/require-credentials', 'processes/require-credentials'],
  ['slow-clients', 'monitoring/slow-clients'],
  ['upgrade/separate-processes', 'processes/upgrading'],
])

/** The paths of a folder's pages, relative to docs/. Empty when the pages were not installed. */
function pagesIn(folder: string): string[] {
  try {
    const files = readdirSync(new URL(folder, docs)).filter((file) => file.endsWith('.md'))
    return files.map((file) => `${folder}/${file}`)
  } catch (error) {
    if (isMissingFile(error)) return []
    throw error
  }
}

function allPages(): string[] {
  return [...folders.flatMap(pagesIn), ...topPages.filter((path) => existsSync(new URL(path, docs)))]
}

/** Converts a path such as `docs/operating/repair.md#rate` to its topic, `repair/rate`. A topic stays unchanged. */
function topicOf(reference: string): string {
  const [path = '', ...section] = reference.split('#')
  const page = path.replace(/^docs\//, '').replace(/\.md$/, '')
  const name = renamed.get(page) ?? (path.endsWith('.md') ? page.replace(/^(operating|reference)\//, '') : page)
  const topic = [moved.get(name) ?? name, ...section].join('/')
  return moved.get(topic) ?? topic
}

export function topicNames(): string[] {
  return allPages().map(topicOf).sort()
}

/**
 * The topics under the headings of the manual's index, in its order. A topic is in the first section that links to it.
 * Those that no section links to come last.
 */
export function topicGroups(): { title: string; topics: string[] }[] {
  const index = new URL('README.md', docs)
  const sections = existsSync(index) ? readFileSync(index, 'utf8').split(/^## /m).slice(1) : []
  const left = new Set(topicNames())
  const groups = sections.map((section) => {
    const linked = [...section.matchAll(/\]\(([^)#]+\.md)/g)].map(([, path = '']) => topicOf(path))
    return { title: section.slice(0, section.indexOf('\n')), topics: linked.filter((topic) => left.delete(topic)) }
  })
  return [...groups, { title: 'General', topics: [...left] }].filter(({ topics }) => topics.length > 0)
}

/** The headings of a Markdown page, with their offsets and the anchors that GitHub gives them. */
export function headingsOf(page: string): { anchor: string; level: number; offset: number }[] {
  // Code blocks are matched too, so that their comment lines are skipped.
  const found = [...page.matchAll(/^```[^]*?^```|^(#+) (.*)/gm)]
  return found.flatMap(({ 1: marks, 2: title = '', index: offset }) => {
    const anchor = title
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, '')
      .replaceAll(' ', '-')
    return marks === undefined ? [] : [{ anchor, level: marks.length, offset }]
  })
}

/** A section with its subsections; undefined when the page has no such heading. */
function sectionOf(page: string, anchor: string): string | undefined {
  const headings = headingsOf(page)
  const start = headings.find((heading) => heading.anchor === anchor)
  if (start === undefined) return undefined
  const end = headings.find(({ level, offset }) => offset > start.offset && level <= start.level)
  return `${page.slice(start.offset, end?.offset).trimEnd()}\n`
}

/** The Markdown text of a topic; undefined when there is no such topic. An unknown section yields the whole page. */
export function readTopic(reference: string): string | undefined {
  const [name, anchor] = topicOf(reference).split('/')
  const path = allPages().find((one) => topicOf(one) === name)
  if (path === undefined) return undefined
  const page = readFileSync(new URL(path, docs), 'utf8')
  return anchor === undefined ? page : (sectionOf(page, anchor) ?? page)
}

/** The section of a topic such as `cli/mb-bucket`. It may name a command. */
export function commandSectionOf(reference: string): string | undefined {
  const [name, anchor] = topicOf(reference).split('/')
  return name === 'cli' ? anchor : undefined
}

/**
 * Prints the command that shows a runbook in place of the runbook's path, which exists only in a checkout. Messages
 * keep the path, because it is part of JSON fields and also comes from nodes of other versions.
 */
export function withHelpCommands(terminal: Terminal): Terminal {
  const replace = (text: string): string =>
    text.replace(
      /(?<=[ (])docs\/(?:(?:operating|reference)\/[\w-]+|GUARANTEES|SECURITY|VOLUMES)\.md(#[\w-]+)?/g,
      (path) => `"holdfast help ${topicOf(path)}"`,
    )
  return new Proxy(terminal, {
    get: (target, key) => (key === 'write' ? (text: string) => target.write(replace(text)) : Reflect.get(target, key)),
  })
}
