/** Runs the commands of docs/operating/kubernetes.md. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { shell } from '../processes.ts'

/** The page's shell block that starts with `start`. */
export function manualBlock(start: string): string {
  const blocks = readFileSync('docs/operating/kubernetes.md', 'utf8').split('```')
  const block = blocks.find((text) => text.startsWith(`sh\n${start}`))
  if (block === undefined) throw new Error(`the manual has no block that starts with "${start}"`)
  return block.slice('sh\n'.length)
}

/** Creates the folders meta, storage and gateway in `directory`. */
export async function issueCertificates(directory: string): Promise<void> {
  const script = `set -e; cd "$2"; cli=$1; holdfast() { "$0" "$cli" "$@"; }; ${manualBlock('holdfast cert init')}`
  const { code, stderr } = await shell(script, directory)
  expect(code, stderr).to.equal(0)
}
