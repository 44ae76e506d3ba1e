/** Encrypts a body on its way to the chunker. */

import { BlockEncryptor, saltBytes } from '../../core/object/encryption.ts'
import type { Env } from '../../ports/env.ts'
import type { ChunkSource } from '../write/body.ts'
import { cryptoOf } from './keys.ts'

export interface BodyKey {
  readonly dataKey: Uint8Array
  /** 0 for a single put. */
  readonly part: number
}

/** The stored bytes of `blocks`, which gives one plain block at a time. It reads one ahead, to mark the last. */
export async function* encryptBlocks(
  env: Pick<Env, 'crypto' | 'entropy'>,
  { dataKey, part }: BodyKey,
  blocks: Pick<ChunkSource, 'next'>,
): AsyncGenerator<Uint8Array, void, void> {
  const encryptor = new BlockEncryptor(cryptoOf(env), dataKey, part, env.entropy.bytes(saltBytes))
  let block = await blocks.next()
  while (block !== undefined) {
    const next = await blocks.next()
    const stored = encryptor.encrypt(block.bytes, next === undefined)
    block.recycle()
    yield* stored
    block = next
  }
}
