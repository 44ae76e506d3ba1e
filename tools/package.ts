/** `npm run package`: makes the .deb and the tarball from the current build. See docs/operating/package.md. */

import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { compressions, packDeb, type Packing, packTarball } from './package/archives.ts'
import { warmCodeCache } from './package/code-cache.ts'
import { assemble, finish, releaseVersion } from './package/tree.ts'

const usage = `usage: npm run package -- --node DIR [options]
  --node DIR            Node.js 24: an unpacked download of nodejs.org, or an
                        environment of conda-forge
  --out DIR             default: .build/packages
  --compression LEVEL   best (default), fast or none
  --version X.Y.Z[+N]   default: that of package.json
  --maintainer TEXT     "NAME <ADDRESS>" for the .deb`

interface Options extends Packing {
  readonly node: string
  readonly version: string
}

function parseCommandLine(): Options {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    options: { node: text, out: text, compression: text, version: text, maintainer: text },
  })
  const { node, out = '.build/packages', compression = 'best', maintainer } = values
  if (node === undefined) throw new Error('--node is missing')
  if (!Object.hasOwn(compressions, compression)) throw new Error(`${JSON.stringify(compression)} is not a level`)
  if (maintainer !== undefined && !/^[^<>\n]+ <\S+@\S+>$/.test(maintainer)) {
    throw new Error('--maintainer needs a name and an address')
  }
  const version = releaseVersion(values.version)
  return { node, out: resolve(out), compression: compression as Packing['compression'], maintainer, version }
}

async function build(options: Options): Promise<void> {
  if (spawnSync('dpkg-deb', ['--version']).status !== 0)
    throw new Error('dpkg-deb is missing: build on Debian or Ubuntu')
  mkdirSync(options.out, { recursive: true })
  const work = mkdtempSync(join(options.out, '.work-'))
  process.once('exit', () => rmSync(work, { recursive: true, force: true }))
  // Ctrl-C reaches the children too: they are in the same process group.
  process.once('SIGINT', () => process.exit(130))
  const tree = join(work, 'release')
  assemble(tree, options.node)
  await warmCodeCache(tree)
  const release = finish(tree, options.version)
  for (const pack of [packDeb, packTarball]) process.stdout.write(`${pack(release, options)}\n`)
}

let options: Options | undefined
try {
  options = parseCommandLine()
  await build(options)
} catch (error) {
  process.stderr.write(`package: ${(error as Error).message}\n${options === undefined ? `${usage}\n` : ''}`)
  process.exitCode = options === undefined ? 2 : 1
}
