/** The processor types that a package can have, by Debian's names. */

import { join } from 'node:path'
import { checkout } from './files.ts'

/** The values are the names of Node.js and npm. */
export const cpus = { amd64: 'x64', arm64: 'arm64' } as const
export type Architecture = keyof typeof cpus

export function isArchitecture(name: string): name is Architecture {
  return Object.hasOwn(cpus, name)
}

export function ownArchitecture(): Architecture {
  const name = process.arch === 'x64' ? 'amd64' : process.arch
  if (!isArchitecture(name)) throw new Error(`this machine is ${name}: build on amd64 or arm64`)
  return name
}

/** The file and the arguments that run `program`, under qemu-user if it is for another architecture. */
export function commandOn(architecture: Architecture, program: string, args: readonly string[]): [string, string[]] {
  if (architecture === ownArchitecture()) return [program, [...args]]
  return ['/bin/sh', [join(checkout, 'tools/package/emulate.sh'), architecture, program, ...args]]
}
