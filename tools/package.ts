/** `npm run package`: makes the .deb and the tarball from the current build. See docs/operating/package.md. */

import '../src/main/launch/node-version.ts'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type Architecture, isArchitecture, ownArchitecture } from './package/architecture.ts'
import { compressions, packDeb, type Packing, packTarball } from './package/archives.ts'
import { warmCodeCache } from './package/code-cache.ts'
import { pinnedNode } from './package/downloads.ts'
import { assemble, finish, releaseVersion } from './package/tree.ts'

const usage = `usage: npm run package -- [options]
  --arch NAME           amd64 or arm64; default: that of this machine
  --node DIR            Node.js 26: an unpacked download of nodejs.org, or an
                        environment of conda-forge; default: a pinned download
  --out DIR             default: .build/packages
  --compression LEVEL   best (default), fast or none
  --version X.Y.Z[+N]   default: that of package.json
  --maintainer TEXT     "NAME <ADDRESS>" for the .deb`

interface Options extends Packing {
  readonly architecture: Architecture
  readonly node: string | undefined
  readonly version: string
}

function parseCommandLine(): Options {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    options: { arch: text, node: text, out: text, compression: text, version: text, maintainer: text },
  })
  const { arch = ownArchitecture(), node, out = '.build/packages', compression = 'best', maintainer } = values
  if (!isArchitecture(arch)) throw new Error('--arch must be amd64 or arm64')
  if (!Object.hasOwn(compressions, compression)) throw new Error(`${JSON.stringify(compression)} is not a level`)
  if (maintainer !== undefined && !/^[^<>\n]+ <\S+@\S+>$/.test(maintainer)) {
    throw new Error('--maintainer needs a name and an address')
  }
  const version = releaseVersion(values.version)
  return {
    architecture: arch,
    node,
    out: resolve(out),
    compression: compression as Packing['compression'],
    maintainer,
    version,
  }
}

/** Stdout has only the paths of the packages. */
function say(text: string): void {
  process.stderr.write(`${text}\n`)
}

function installAdvice(deb: string, architecture: Architecture): string {
  const path = architecture === ownArchitecture() ? deb : `./${basename(deb)}`
  const word = /^[\w./+-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`
  const place =
    path === deb ? 'To install it on this machine' : `To install it, copy it to a machine with ${architecture}`
  return `${place}:\n  sudo apt install ${word}`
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
  const { architecture } = options
  say(`- copying Node.js, the program and its dependencies for ${architecture}`)
  assemble(tree, options.node ?? pinnedNode(architecture), architecture)
  const emulation = architecture === ownArchitecture() ? '' : ', which takes minutes under qemu'
  say(`- testing the release with a temporary server${emulation}`)
  await warmCodeCache(tree, architecture)
  const release = finish(tree, options.version, architecture)
  say('- packing the .deb')
  const deb = packDeb(release, options)
  say('- packing the tarball')
  process.stdout.write(`${deb}\n${packTarball(release, options)}\n`)
  say(installAdvice(deb, architecture))
}

let options: Options | undefined
try {
  options = parseCommandLine()
  await build(options)
} catch (error) {
  process.stderr.write(`package: ${(error as Error).message}\n${options === undefined ? `${usage}\n` : ''}`)
  process.exitCode = options === undefined ? 2 : 1
}
