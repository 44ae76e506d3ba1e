/** Copies Node.js into a release: the one file of nodejs.org, or conda-forge's build with its shared libraries. */

import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { type Architecture, commandOn, cpus, ownArchitecture } from './architecture.ts'
import { filesBelow, put } from './files.ts'

/** Those of glibc and GCC, on which the package depends. */
const systemLibrary = /^lib(c|m|dl|rt|pthread|stdc\+\+|gcc_s|atomic)\.so/

/** The libraries that `directory`/bin/node loads from `directory`/lib. Throws if it needs any other uncommon one. */
function ownLibraries(directory: string, architecture: Architecture): string[] {
  // This is how ldd asks the loader. Under qemu, the variable must reach only the emulated program.
  const trace = `${architecture === ownArchitecture() ? '' : 'QEMU_SET_ENV='}LD_TRACE_LOADED_OBJECTS=1`
  const command = commandOn(architecture, '/usr/bin/env', [trace, join(directory, 'bin/node')])
  const listed = execFileSync(...command, { encoding: 'utf8', env: {} })
  return [...listed.matchAll(/^\s*(lib\S+) => (.+?)(?: \(0x\w+\))?$/gm)].flatMap(([, name = '', path = '']) => {
    if (dirname(resolve(path)) === join(directory, 'lib')) return [name]
    if (systemLibrary.test(name)) return []
    throw new Error(`this Node.js needs ${name} (${path}): use a build from nodejs.org or conda-forge`)
  })
}

/**
 * conda writes its directory into libcrypto, which reads its configuration and loads modules from there. Any user who
 * could create that directory on a server would run code as root. This makes it /etc, so that /etc/ssl applies.
 */
export function relocated(library: Buffer): Buffer {
  const marker = library.indexOf('OPENSSLDIR: "')
  const prefix = marker < 0 ? undefined : /"([^\0]+)\/ssl"/.exec(library.toString('utf8', marker, marker + 4096))?.[1]
  if (prefix === undefined) return library
  if (prefix.length < '/etc'.length) throw new Error(`install Node.js into a longer path than ${prefix}`)
  const result = Buffer.from(library)
  for (let start = result.indexOf(prefix); start >= 0;) {
    // Each string keeps its offset, and is padded with zeros.
    const end = result.indexOf(0, start)
    const text = result.toString('utf8', start, end).replaceAll(prefix, '/etc')
    result.fill(0, start, end).write(text, start)
    start = result.indexOf(prefix, end)
  }
  return result
}

interface CondaRecord {
  readonly name: string
  readonly version: string
  readonly license: string
  readonly files: readonly string[]
  readonly extracted_package_dir: string
}

/** conda keeps most licence texts in its package cache, and not in the environment. */
function condaLicence(directory: string, record: CondaRecord): string {
  const cached = join(record.extracted_package_dir, 'info/licenses')
  if (!existsSync(dirname(cached))) {
    throw new Error(`the licence of ${record.name} is no longer in conda's cache: create ${directory} again`)
  }
  const paths = [
    ...(existsSync(cached) ? filesBelow(cached).map((file) => join(cached, file)) : []),
    ...record.files.filter((file) => file.startsWith('share/licenses/')).map((file) => join(directory, file)),
    // GCC's libraries bring only their exception to it.
    ...(record.license.startsWith('GPL-3') ? ['/usr/share/common-licenses/GPL-3'] : []),
  ]
  const title = `== ${record.name} ${record.version} of conda-forge: ${record.license} ==`
  return [title, ...paths.map((path) => readFileSync(path, 'utf8'))].join('\n\n')
}

function licences(directory: string, files: readonly string[]): string {
  const records = join(directory, 'conda-meta')
  if (!existsSync(records)) return `== Node.js ==\n\n${readFileSync(join(directory, 'LICENSE'), 'utf8')}`
  return readdirSync(records)
    .filter((name) => name.endsWith('.json'))
    .map((name) => JSON.parse(readFileSync(join(records, name), 'utf8')) as CondaRecord)
    .filter((record) => record.files.some((file) => files.includes(file)))
    .map((record) => condaLicence(directory, record))
    .join('\n\n')
}

function evaluate(directory: string, architecture: Architecture, expression: string): string {
  const command = commandOn(architecture, join(directory, 'bin/node'), ['-p', expression])
  try {
    return execFileSync(...command, { encoding: 'utf8', env: {}, stdio: ['ignore', 'pipe', 'inherit'] }).trim()
  } catch {
    throw new Error(`${directory}/bin/node does not run here as a program for ${architecture}`)
  }
}

/** Returns the licences of what it copied. */
export function copyRuntime(named: string, target: string, architecture: Architecture = ownArchitecture()): string {
  if (!existsSync(join(named, 'bin/node'))) throw new Error(`${named} has no bin/node`)
  const directory = realpathSync(named)
  const version = evaluate(directory, architecture, 'process.version')
  if (!version.startsWith('v26.')) throw new Error(`${named} has Node.js ${version}, and the package needs 26`)
  const cpu = evaluate(directory, architecture, 'process.arch')
  if (cpu !== cpus[architecture])
    throw new Error(`${named} has Node.js for ${cpu}, and the package is for ${architecture}`)
  const libraries = ownLibraries(directory, architecture).map((name) => `lib/${name}`)
  put(join(target, 'bin/node'), readFileSync(join(directory, 'bin/node')), 0o755)
  for (const file of libraries) put(join(target, file), relocated(readFileSync(join(directory, file))))
  if (ownLibraries(realpathSync(target), architecture).length !== libraries.length) {
    throw new Error(`a copy of this Node.js still loads libraries from ${named}`)
  }
  if (evaluate(target, architecture, 'tls.getCACertificates().length') === '0') {
    throw new Error('this Node.js has no root certificates of its own: use a build from nodejs.org or conda-forge')
  }
  return licences(directory, ['bin/node', ...libraries])
}
