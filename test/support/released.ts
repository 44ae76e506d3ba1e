/**
 * Released builds, unpacked from test/fixtures into .build: the other side of every test of an upgrade or of compatibility.
 * The fixtures are committed, so the tests need no git history.
 */

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { brotliDecompressSync, gunzipSync } from 'node:zlib'
import type { connect } from '../../src/main/index.ts'

export interface Release {
  /** The directory of its package. */
  readonly root: string
  /** Its command line. */
  readonly cli: string
  /** `connect` of its SDK. */
  readonly connect: typeof connect
  /** Imports a module, named by its path below src in 0.3.0, without the extension. */
  readonly load: <T>(module: string) => Promise<T>
}

/** The checkout: the nearest directory above this file that has node_modules. */
function checkout(): string {
  for (let at = import.meta.dirname; ; at = dirname(at)) {
    if (existsSync(join(at, 'node_modules'))) return at
    if (dirname(at) === at) throw new Error('no node_modules above the tests')
  }
}

/** Plain files of a tar archive as npm packs them: ustar headers, names of at most 255 bytes. */
function* filesOf(tar: Buffer): Generator<{ readonly name: string; readonly bytes: Buffer }> {
  const text = (from: number, length: number): string => tar.toString('utf8', from, from + length).replace(/\0.*$/s, '')
  for (let at = 0; at + 512 <= tar.length && tar[at] !== 0;) {
    const size = Number.parseInt(text(at + 124, 12), 8)
    const type = text(at + 156, 1)
    const prefix = text(at + 345, 155)
    const name = prefix === '' ? text(at, 100) : `${prefix}/${text(at, 100)}`
    if (type === '0' || type === '') yield { name, bytes: tar.subarray(at + 512, at + 512 + size) }
    else if (type !== '5') throw new Error(`${name} in the archive is neither a file nor a directory`)
    at += 512 + Math.ceil(size / 512) * 512
  }
}

/** The version of an installed package; undefined when it is not there. */
function versionAt(directory: string): string | undefined {
  const path = join(directory, 'package.json')
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as { version: string }).version : undefined
}

/**
 * A release with a lock file runs with exactly those dependencies, so that an update of LevelDB or protobufjs is tested
 * against the version that wrote the data. It shares the checkout's node_modules while they are the same.
 */
function provideDependencies(root: string): void {
  const lock = join(root, 'package-lock.json')
  if (!existsSync(lock)) return
  const { packages } = JSON.parse(readFileSync(lock, 'utf8')) as {
    packages: Record<string, { version: string; dev?: boolean; optional?: boolean }>
  }
  const isShared = Object.entries(packages).every(([path, { version, dev, optional }]) => {
    if (path === '' || dev === true) return true
    const installed = versionAt(join(checkout(), path))
    return installed === version || (installed === undefined && optional === true)
  })
  if (isShared) return
  execFileSync('npm', ['ci', '--omit=dev', '--ignore-scripts', '--prefer-offline', '--prefix', root], { cwd: root })
}

/** Unpacks a fixture, once for each state of the checkout's dependencies. `paths` has the modules that moved later. */
async function unpack(
  fixture: string,
  decompress: (packed: Buffer) => Buffer,
  paths: Readonly<Record<string, string>> = {},
): Promise<Release> {
  const packed = await readFile(join(checkout(), 'test/fixtures', fixture))
  const lock = await readFile(join(checkout(), 'package-lock.json'))
  const sum = createHash('sha256').update(packed).update(lock).digest('hex').slice(0, 12)
  const home = join(checkout(), '.build', `release-${sum}`)
  if (!existsSync(home)) {
    await mkdir(dirname(home), { recursive: true })
    const half = await mkdtemp(`${home}-`)
    for (const { name, bytes } of filesOf(decompress(packed))) {
      await mkdir(dirname(join(half, name)), { recursive: true })
      await writeFile(join(half, name), bytes)
    }
    // The fixtures leave out the console's page, without which a server does not start.
    const page = join(half, 'package/dist/src/web')
    if (!existsSync(page)) await cp(join(checkout(), 'dist/src/web'), page, { recursive: true })
    provideDependencies(join(half, 'package'))
    // Another run may have been faster.
    await rename(half, home).catch(async () => await rm(half, { recursive: true, force: true }))
  }
  const root = join(home, 'package')
  const load = async <T>(module: string): Promise<T> =>
    (await import(pathToFileURL(join(root, 'dist/src', `${paths[module] ?? module}.js`)).href)) as T
  const sdk = await load<{ connect: typeof connect }>('main/index')
  return { root, cli: join(root, 'dist/src/main/cli.js'), connect: sdk.connect, load }
}

/** Version 0.1.0, which knows cluster version 1. */
export async function release010(): Promise<Release> {
  return await unpack('holdfast-0.1.0.tgz', gunzipSync, { 'core/meta/schema/commands': 'core/meta/commands' })
}

/** Version 0.2.0 (commit 98edacab), which knows cluster version 2. tools/pack-release.sh reproduces its fixture. */
export async function release020(): Promise<Release> {
  return await unpack('holdfast-0.2.0.tar.br', brotliDecompressSync, {
    'core/meta/schema/commands': 'core/meta/commands',
    'cli/cli': 'faces/cli/cli',
    'main/commands/backup-commands': 'main/backup-commands',
  })
}

/** Version 0.3.0 (commit 3291e5c7), which knows cluster version 3. tools/pack-release.sh reproduces its fixture. */
export async function release030(): Promise<Release> {
  return await unpack('holdfast-0.3.0.tar.br', brotliDecompressSync)
}

/** Version 0.4.0 (commit 8cb90264), which knows cluster version 4. tools/pack-release.sh reproduces its fixture. */
export async function release040(): Promise<Release> {
  return await unpack('holdfast-0.4.0.tar.br', brotliDecompressSync)
}

/** Version 0.5.0 (commit 67451e70), which knows cluster version 5. tools/pack-release.sh reproduces its fixture. */
export async function release050(): Promise<Release> {
  return await unpack('holdfast-0.5.0.tar.br', brotliDecompressSync)
}

/** Version 0.6.0 (commit eeeb4895), which knows cluster version 6. tools/pack-release.sh reproduces its fixture. */
export async function release060(): Promise<Release> {
  return await unpack('holdfast-0.6.0.tar.br', brotliDecompressSync)
}
