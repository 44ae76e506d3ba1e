/** Damages each kind of file in a directory in turn. The kinds are discovered, so a new one is covered by itself. */

import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect } from 'chai'
import { extentNumberOf } from '../../../src/drivers/fs/extent-names.ts'
import { readSegmentHeader, segmentHeaderBytes } from '../../../src/meta/wal/frames.ts'
import { framesFrom } from '../../../src/meta/wal/replay.ts'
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

/**
 * Flips the last byte of the last acknowledged Raft frame in a meta directory. A kill can leave one more write, which has
 * no second copy yet. Nothing depends on that one, so the log discards it without a word if it is damaged.
 */
export function flipLastFrame(meta: string): void {
  const frames = filesBelow(meta).flatMap((name) => {
    const path = join(meta, name)
    const bytes = readFileSync(path)
    const seed = readSegmentHeader(bytes, extentNumberOf(basename(name)) ?? 0)
    const found = seed === undefined ? [] : framesFrom(bytes, segmentHeaderBytes, seed)
    return found.map((frame) => ({ ...frame, path, bytes, last: frame.body + frame.length - 1 }))
  })
  frames.sort((a, b) => b.sequence - a.sequence)
  const copies = readFileSync(join(meta, 'raft-tail'))
  const frame = frames
    .filter(({ sequence }) => sequence >= frames[0]!.synced)
    .find(({ bytes, offset, last }) => copies.includes(bytes.subarray(offset, last + 1)))
  if (frame === undefined) throw new Error('the write before the last one has no second copy')
  frame.bytes[frame.last]! ^= 1
  writeFileSync(frame.path, frame.bytes)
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
