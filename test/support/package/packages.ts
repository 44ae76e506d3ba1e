/** Packages of the current build in a few seconds: they share one tree, and have no compression and no code cache. */

import { mkdtempSync, rmSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { packDeb, packTarball } from '../../../tools/package/archives.ts'
import { linkTree, put } from '../../../tools/package/files.ts'
import { assemble, finish, releaseVersion } from '../../../tools/package/tree.ts'
import type { Requirement } from '../requires.ts'

/** Node.js 26, as `npm run package` takes it. */
export const nodeDirectory: string = process.env['TEST_NODE_DIRECTORY'] ?? ''
export const packageNeeds: readonly Requirement[] = ['dpkg-deb', { TEST_NODE_DIRECTORY: nodeDirectory !== '' }]

interface Variant {
  readonly version?: string
  /** Executable files that are added to the release, or replace its own. */
  readonly files?: Readonly<Record<string, string>>
  readonly format?: 'deb' | 'tarball'
}

let assembled: string | undefined

function assembleOnce(): string {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-packages-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  assemble(join(folder, 'tree'), nodeDirectory)
  return join(folder, 'tree')
}

/** The path of a new package. It blocks the event loop, so call it before a load starts. */
export async function testPackage({ version, files = {}, format = 'deb' }: Variant = {}): Promise<string> {
  assembled ??= assembleOnce()
  const out = mkdtempSync(`${assembled}-`)
  const tree = join(out, 'work/tree')
  linkTree(assembled, tree)
  for (const [file, text] of Object.entries(files)) put(join(tree, file), text, 0o755)
  const pack = format === 'deb' ? packDeb : packTarball
  const file = pack(finish(tree, releaseVersion(version)), { out, compression: 'none' })
  await rm(join(out, 'work'), { recursive: true })
  return file
}
