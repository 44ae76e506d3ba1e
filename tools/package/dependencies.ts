/**
 * Copies the production packages of the lock file from the checkout, so that a release has what the tests ran.
 * The addons of another architecture are downloaded in the versions of the lock file.
 */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Architecture, cpus, ownArchitecture } from './architecture.ts'
import { fetchPackage } from './downloads.ts'
import { checkout, filesBelow, put } from './files.ts'

interface Locked {
  readonly version: string
  readonly license?: string
  readonly dev?: boolean
  readonly optional?: boolean
  readonly integrity: string
  readonly os?: readonly string[]
  readonly cpu?: readonly string[]
  readonly libc?: readonly string[]
}

const isLicence = (file: string): boolean => /(^|\/)(licen[cs]e|copying|notice)[^/]*$/i.test(file)

/** Leaves out sources, types, documents and the addons of other platforms. */
function isLoaded(file: string, architecture: Architecture): boolean {
  const isForeign = file.startsWith('prebuilds/') && !file.startsWith(`prebuilds/linux-${cpus[architecture]}/`)
  return /\.([cm]?js|json|proto|wasm|node)$/.test(file) && !isForeign && !file.endsWith('musl.node')
}

function fits({ os, cpu, libc }: Locked, architecture: Architecture): boolean {
  const allows = (list: readonly string[] | undefined, value: string): boolean => list?.includes(value) ?? true
  return allows(os, 'linux') && allows(cpu, cpus[architecture]) && allows(libc, 'glibc')
}

function copyPackage(path: string, locked: Locked, tree: string, architecture: Architecture): string[] {
  const name = path.replace(/.*node_modules\//, '')
  const isForeign = !fits(locked, ownArchitecture())
  const source = isForeign ? fetchPackage(name, locked.version, locked.integrity) : join(checkout, path)
  const read = (file: string): Buffer => readFileSync(join(source, file))
  const isThere = existsSync(join(source, 'package.json'))
  if (!isThere && locked.optional === true) return []
  if (!isThere || (JSON.parse(read('package.json').toString()) as Locked).version !== locked.version) {
    throw new Error(`${path} differs from package-lock.json: run "npm ci"`)
  }
  const files = filesBelow(source).filter((file) => !file.startsWith('node_modules/'))
  for (const file of files.filter((one) => isLoaded(one, architecture))) put(join(tree, path, file), read(file))
  const texts = files.filter(isLicence).map((file) => read(file).toString())
  if (texts.length === 0 && locked.license === undefined) throw new Error(`${path} states no licence`)
  return [`== ${name} ${locked.version}: ${locked.license ?? 'see below'} ==`, ...texts]
}

/** Returns the licences of what it copied. */
export function copyDependencies(tree: string, architecture: Architecture): string {
  const lock = readFileSync(join(checkout, 'package-lock.json'), 'utf8')
  return Object.entries((JSON.parse(lock) as { packages: Record<string, Locked> }).packages)
    .filter(([path, locked]) => path !== '' && locked.dev !== true && fits(locked, architecture))
    .flatMap(([path, locked]) => copyPackage(path, locked, tree, architecture))
    .join('\n\n')
}
