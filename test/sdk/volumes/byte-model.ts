/** A volume as plain byte arrays. It says which values a read, a snapshot or a restart may find. */

export interface Change {
  readonly offset: number
  /** Zeros for a trim. */
  readonly bytes: Uint8Array
  state: 'running' | 'accepted' | 'durable' | 'refused'
}

/** Throws unless each byte of `found`, which starts at `offset`, `matches` a value that it may have. */
export type Check = (offset: number, found: Uint8Array, matches?: (found: number, allowed: number) => boolean) => void

export class ByteModel {
  readonly #accepted: Uint8Array
  readonly #durable: Uint8Array
  readonly #changes: Change[] = []

  constructor(content: Uint8Array) {
    this.#accepted = content.slice()
    this.#durable = content.slice()
  }

  /** Undefined if the change overlaps a running one, because their order would be unknown. */
  begin(offset: number, bytes: Uint8Array): Change | undefined {
    const overlaps = (other: Change): boolean =>
      other.state === 'running' && other.offset < offset + bytes.length && offset < other.offset + other.bytes.length
    if (this.#changes.some(overlaps)) return undefined
    const change: Change = { offset, bytes, state: 'running' }
    this.#changes.push(change)
    return change
  }

  accept(change: Change): void {
    change.state = 'accepted'
    this.#accepted.set(change.bytes, change.offset)
  }

  /** Call it when a flush starts, and its result when the flush has succeeded. */
  beginFlush(): () => void {
    const covered = this.#changes.filter(({ state }) => state === 'accepted')
    return () => {
      for (const change of covered.filter(({ state }) => state === 'accepted')) {
        change.state = 'durable'
        this.#durable.set(change.bytes, change.offset)
      }
    }
  }

  /** Allows what is accepted or durable now, and every later change up to the check. */
  since(what: 'accepted' | 'durable'): Check {
    const base = (what === 'accepted' ? this.#accepted : this.#durable).slice()
    const open = this.#changes.filter(
      ({ state }) => state === 'running' || (what === 'durable' && state === 'accepted'),
    )
    const count = this.#changes.length
    return (offset, found, matches = (a, b) => a === b) => {
      const later = [...open, ...this.#changes.slice(count)].filter(({ state }) => state !== 'refused')
      for (let index = 0; index < found.length; index++) {
        const at = offset + index
        const value = found[index] as number
        if (matches(value, base[at] as number)) continue
        const explains = ({ offset: from, bytes }: Change): boolean =>
          at >= from && at < from + bytes.length && matches(value, bytes[at - from] as number)
        if (!later.some(explains)) throw new Error(`byte ${at} is ${value}, but ${base[at]} was ${what}`)
      }
    }
  }
}
