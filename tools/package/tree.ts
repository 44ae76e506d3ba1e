/** The directory of one release. It runs from any path, and both packages are made from it. */

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { type Architecture, ownArchitecture } from './architecture.ts'
import { copyDependencies } from './dependencies.ts'
import { checkout, checksums, digest, filesBelow, put, template } from './files.ts'
import { copyRuntime } from './runtime.ts'

export interface Release {
  readonly tree: string
  readonly version: string
  readonly architecture: Architecture
  /** The units that an installation gives to systemd, with the server's first. */
  readonly units: readonly string[]
  /** The start of each script that installs or removes this release. */
  readonly lifecycle: string
}

const shipped: Readonly<Record<string, RegExp>> = {
  bin: /./,
  'dist/src': /^(?!sim\/).*(?<!\.map|\.ts)$/,
  'dist/bundle': /\.c?js$/,
  proto: /./,
  deploy: /(?<!\.test\.yml)$/,
  docs: /\.md$/,
}

/** The files of the checkout that a release has, apart from its dependencies. */
export function programFiles(): string[] {
  const below = Object.entries(shipped).flatMap(([folder, pattern]) =>
    filesBelow(join(checkout, folder)).flatMap((file) => (pattern.test(file) ? [`${folder}/${file}`] : [])),
  )
  return [...below, 'package.json', 'README.md', 'CHANGELOG.md']
}

const commandStart = "#!/bin/sh\n':' /*\n"
const ownRuntime = `# A release uses its own Node.js. Links are resolved once, because an installation changes them.
self=$(readlink -f "$0") || exit
[ "$self" = "$0" ] || exec "$self" "$@"
export PATH="\${self%/bin/holdfast}/node/bin:$PATH"
# Like a distribution's Node.js, it trusts the CAs that were added to the system.
export NODE_USE_SYSTEM_CA="\${NODE_USE_SYSTEM_CA-1}"
`

/** Fills the new directory `tree` from the built checkout, and from the Node.js in `nodeDirectory`. */
export function assemble(tree: string, nodeDirectory: string, architecture: Architecture = ownArchitecture()): void {
  const licences = [copyRuntime(nodeDirectory, join(tree, 'node'), architecture), copyDependencies(tree, architecture)]
  for (const file of programFiles()) {
    const content = readFileSync(join(checkout, file))
    const isScript = !file.endsWith('.js') && content.toString('latin1', 0, 2) === '#!'
    put(join(tree, file), content, isScript ? 0o755 : 0o644)
    if (/^dist\/src\/web\/.*\.txt$/.test(file)) licences.push(`== The console's page ==\n\n${content.toString()}`)
  }
  const command = readFileSync(join(tree, 'bin/holdfast'), 'utf8')
  if (!command.startsWith(commandStart)) throw new Error('the first lines of bin/holdfast have changed')
  put(join(tree, 'bin/holdfast'), commandStart + ownRuntime + command.slice(commandStart.length), 0o755)
  put(join(tree, 'deploy/holdfast.1.gz'), gzipSync(template('holdfast.1'), { level: 9 }))
  put(join(tree, 'licences.txt'), `${licences.join('\n\n')}\n`)
}

/** What the files take on a filesystem with blocks of 4 KiB. */
export function sizeKiB(folder: string): number {
  return filesBelow(folder).reduce((sum, file) => sum + Math.ceil(statSync(join(folder, file)).size / 4096) * 4, 0)
}

/** The version of package.json, unless the builder has chosen another. */
export function releaseVersion(chosen?: string): string {
  const own = (JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as { version: string }).version
  const version = chosen ?? own
  if (!/^\d+\.\d+\.\d+(\+\d+)?$/.test(version))
    throw new Error(`${JSON.stringify(version)} is not a version such as 1.2.3 or 1.2.3+1`)
  return version
}

/** Gives an assembled tree its version, its checksums and its install script. */
export function finish(tree: string, version: string, architecture: Architecture = ownArchitecture()): Release {
  const manifest = JSON.parse(readFileSync(join(tree, 'package.json'), 'utf8')) as object
  put(join(tree, 'package.json'), `${JSON.stringify({ ...manifest, version }, undefined, 2)}\n`)
  // Code caches differ between two builds of the same code, and have checksums of their own.
  const sums = checksums(
    tree,
    filesBelow(tree).filter((file) => !file.endsWith('.cache')),
  )
  put(join(tree, 'SHA256SUMS'), sums)
  const named = (folder: string, pattern: RegExp): string[] =>
    readdirSync(join(tree, folder)).filter((name) => pattern.test(name))
  const units = [
    'holdfast-server.service',
    ...named('deploy/systemd', /^holdfast-(smart|address|volumes|volume@|attach@)\./),
  ]
  const commands = ['bin/holdfast', ...named('deploy', /^holdfast-/).map((name) => `deploy/${name}`)]
  const lifecycle = `#!/bin/sh
set -eu
version=${version}
build=${digest(sums)}
size_kib=${sizeKiB(tree)}
units='${units.join(' ')}'
commands='${commands.join(' ')}'

${template('lifecycle.sh')}
`
  put(join(tree, 'install'), lifecycle + template('install.sh'), 0o755)
  return { tree, version, architecture, units, lifecycle }
}
