/** Random Raft commands of every kind, drawn from a build's own schema, so that no list of kinds can fall behind. */

import { Prng } from '../../src/base/prng.ts'
import { ByteReader, type Schema } from '../../src/base/schema.ts'
import type { Command } from '../../src/core/meta/schema/commands.ts'

const tagMax = 2000
/** Few and small values, so that commands often name what exists. */
const texts = ['', 'a', 'a', 'photos', 'n1']
const numbers = [0, 0, 1, 1, 1, 2, 3]

/** Reads a tag, and invents everything after it. */
class RandomReader extends ByteReader {
  reads = 0
  readonly #prng: Prng
  readonly #tag: number

  constructor(prng: Prng, tag: number) {
    super(new Uint8Array(0))
    this.#prng = prng
    this.#tag = tag
  }

  /** 0 leaves out optional fields. */
  override get remaining(): number {
    return this.#prng.below(4)
  }

  override varint(): number {
    return this.reads++ === 0 ? this.#tag : numbers[this.#prng.below(numbers.length)]!
  }

  override byte(): number {
    return this.#prng.below(2)
  }

  override peek(): number {
    return this.byte()
  }

  override raw(length: number): Uint8Array {
    return new Uint8Array(length).fill(this.byte())
  }

  override text(): string {
    return texts[this.#prng.below(texts.length)]!
  }
}

/** Undefined if the schema does not know the tag. */
export function randomCommand(schema: Schema<Command>, prng: Prng, tag: number): Command | undefined {
  for (let attempt = 1; ; attempt++) {
    const reader = new RandomReader(prng, tag)
    try {
      return schema.read(reader)
    } catch (error) {
      // Every command starts with its time.
      if (reader.reads === 1) return undefined
      if (attempt === 5000) throw new Error(`found no command with the tag ${tag}`, { cause: error })
    }
  }
}

export function commandsOf(schema: Schema<Command>): { tag: number; kind: Command['kind'] }[] {
  const prng = new Prng(1)
  return [...Array(tagMax).keys()].flatMap((tag) => {
    const kind = randomCommand(schema, prng, tag)?.kind
    return kind === undefined ? [] : [{ tag, kind }]
  })
}
