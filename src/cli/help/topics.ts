/**
 * Help topics: the pages of docs/operating, which the package ships beside dist/.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { isMissingFile } from '../../config/small-file.ts'
import type { Terminal } from '../progress.ts'

const directory = new URL('../../../../docs/operating/', import.meta.url)
const indexPage = 'README'
const indexTopic = 'operating'

/** Empty when the pages were not installed. */
export function topicNames(): string[] {
  try {
    const pages = readdirSync(directory).filter((file) => file.endsWith('.md'))
    return pages.map((file) => topicOf(file)).sort()
  } catch (error) {
    if (isMissingFile(error)) return []
    throw error
  }
}

/** `repair`, `repair.md` and `docs/operating/repair.md#pace` all name the topic `repair`. */
function topicOf(reference: string): string {
  const name = reference.replace(/^docs\/operating\//, '').replace(/(\.md)?(#.*)?$/, '')
  return name === indexPage ? indexTopic : name
}

/** The Markdown text of a topic; undefined when there is no such topic. */
export function readTopic(reference: string): string | undefined {
  const name = topicOf(reference)
  if (!topicNames().includes(name)) return undefined
  return readFileSync(new URL(`${name === indexTopic ? indexPage : name}.md`, directory), 'utf8')
}

/**
 * Prints the command that shows a runbook in place of the runbook's path, which exists only in a checkout. Messages
 * keep the path, because it is part of JSON fields and also comes from nodes of other versions.
 */
export function withHelpCommands(terminal: Terminal): Terminal {
  const replace = (text: string): string =>
    text.replace(/(?<=[ (])docs\/operating\/[\w-]+\.md(#[\w-]+)?/g, (path) => `"holdfast help ${topicOf(path)}"`)
  return new Proxy(terminal, {
    get: (target, key) => (key === 'write' ? (text: string) => target.write(replace(text)) : Reflect.get(target, key)),
  })
}
