/** Copies the production packages of the lock file from the checkout, so that a release has what the tests ran. */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { checkout, filesBelow, put } from './files.ts'

interface Locked {
  readonly version: string
  readonly license?: string
  readonly dev?: boolean
  readonly optional?: boolean
}

const isLicence = (file: string): boolean => /(^|\/)(licen[cs]e|copying|notice)[^/]*$/i.test(file)

/** Leaves out sources, types, documents and the addons of other platforms. */
function isLoaded(file: string): boolean {
  const isForeign = file.startsWith('prebuilds/') && !file.startsWith(`prebuilds/linux-${process.arch}/`)
  return /\.([cm]?js|json|proto|wasm|node)$/.test(file) && !isForeign && !file.endsWith('musl.node')
}

function copyPackage(path: string, locked: Locked, tree: string): string[] {
  const read = (file: string): Buffer => readFileSync(join(checkout, path, file))
  const isThere = existsSync(join(checkout, path, 'package.json'))
  if (!isThere && locked.optional === true) return []
  if (!isThere || (JSON.parse(read('package.json').toString()) as Locked).version !== locked.version) {
    throw new Error(`${path} differs from package-lock.json: run "npm ci"`)
  }
  const files = filesBelow(join(checkout, path)).filter((file) => !file.startsWith('node_modules/'))
  for (const file of files.filter(isLoaded)) put(join(tree, path, file), read(file))
  const texts = files.filter(isLicence).map((file) => read(file).toString())
  if (texts.length === 0 && locked.license === undefined) throw new Error(`${path} states no licence`)
  return [`== ${path.split('node_modules/').at(-1)} ${locked.version}: ${locked.license ?? 'see below'} ==`, ...texts]
}

/** Returns the licences of what it copied. */
export function copyDependencies(tree: string): string {
  const lock = readFileSync(join(checkout, 'package-lock.json'), 'utf8')
  return Object.entries((JSON.parse(lock) as { packages: Record<string, Locked> }).packages)
    .filter(([path, { dev }]) => path !== '' && dev !== true)
    .flatMap(([path, locked]) => copyPackage(path, locked, tree))
    .join('\n\n')
}
