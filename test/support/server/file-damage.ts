/** Damages each kind of file in a directory in turn. The kinds are discovered, so a new one is covered by itself. */

import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { contentOf, type TestMachine } from './machines.ts'

export const damages = ['flipped', 'emptied', 'missing'] as const
export type FileDamage = (typeof damages)[number]

/** A flip hits the written part of a preallocated file: its first byte at `place` 0, and its last at 1. */
export function damageFile(path: string, how: FileDamage, place = 1): void {
  if (how === 'missing') return rmSync(path)
  if (how === 'emptied') return truncateSync(path)
  const bytes = readFileSync(path)
  const end = bytes.findLastIndex((byte) => byte !== 0)
  const at = bytes.subarray(0, Math.floor(end * place) + 1).findLastIndex((byte) => byte !== 0)
  bytes[Math.max(0, at)]! ^= 1
  writeFileSync(path, bytes)
}

/** The files below `dir`, without those that were set aside. The one that was written last comes first. */
export function filesBelow(dir: string): string[] {
  return readdirSync(dir, { recursive: true, encoding: 'utf8' })
    .filter((name) => !name.includes('.damaged'))
    .map((name) => ({ name, found: statSync(join(dir, name), { throwIfNoEntry: false }) }))
    .filter(({ found }) => found?.isFile())
    .sort((a, b) => b.found!.mtimeMs - a.found!.mtimeMs)
    .map(({ name }) => name)
}

/** Puts objects into the bucket `photos`, and adds their keys to `keys`. */
export async function putMore(machine: TestMachine, keys: string[], count: number): Promise<void> {
  const added = Array.from({ length: count }, (_, i) => `key-${keys.length + i}`)
  for (const reply of await Promise.all(added.map((key) => machine.s3('PUT', `/photos/${key}`, contentOf(key))))) {
    expect(reply.status, reply.text).to.equal(200)
  }
  keys.push(...added)
}

export interface MatrixSteps {
  /** Writes something, and stops the machine. */
  stop(): Promise<unknown>
  /** Starts the machine, and checks all data. */
  check(): Promise<void>
  /** Limits the kinds. */
  readonly only?: RegExp
}

/** One round for the newest file of each kind. Names that differ only in numbers are one kind. Resolves to the kinds. */
export async function damageEachKind(dir: string, how: FileDamage, steps: MatrixSteps): Promise<string[]> {
  const kindOf = (name: string): string => name.replaceAll(/-?\d+/g, '')
  const done: string[] = []
  for (;;) {
    await steps.stop()
    const name = filesBelow(dir)
      .filter((one) => how === 'missing' || statSync(join(dir, one)).size > 0)
      .find((one) => !done.includes(kindOf(one)) && steps.only?.test(one) !== false)
    if (name !== undefined) damageFile(join(dir, name), how)
    await steps.check().catch((error: Error) => {
      throw new Error(`${name} ${how}: ${error.message}`, { cause: error })
    })
    if (name === undefined) return done
    done.push(kindOf(name))
  }
}
