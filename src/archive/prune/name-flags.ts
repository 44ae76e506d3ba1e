/** Flags for millions of file names, in 12 to 24 bytes a name. Names with the same 52-bit hash share their flags. */

function hashOf(name: string): number {
  let [high, low] = [0x811c9dc5, 0x9e3779b1]
  for (let at = 0; at < name.length; at++) {
    const code = name.charCodeAt(at)
    high = Math.imul(high ^ code, 0x01000193)
    low = Math.imul(low ^ code, 0x85ebca6b)
    low ^= low >>> 15
  }
  return (high >>> 12) * 2 ** 32 + (low >>> 0)
}

/** A hash table with linear probing. A slot without flags is free. */
export class NameFlags {
  #hashes = new Float64Array(64)
  #flags = new Uint8Array(64)
  #size = 0

  get(name: string): number {
    return this.#flags[this.#slotOf(hashOf(name))] ?? 0
  }

  /** Returns the flags that the name had before. */
  add(name: string, flags: number): number {
    if (this.#size > 0.75 * this.#flags.length) this.#grow()
    return this.#add(hashOf(name), flags)
  }

  /** True if a name has exactly these flags. */
  includes(flags: number): boolean {
    return this.#flags.includes(flags)
  }

  #add(hash: number, flags: number): number {
    const slot = this.#slotOf(hash)
    const before = this.#flags[slot] ?? 0
    if (before === 0) this.#size++
    this.#hashes[slot] = hash
    this.#flags[slot] = before | flags
    return before
  }

  #slotOf(hash: number): number {
    const mask = this.#flags.length - 1
    let slot = hash & mask
    while (this.#flags[slot] !== 0 && this.#hashes[slot] !== hash) slot = (slot + 1) & mask
    return slot
  }

  #grow(): void {
    const [hashes, flags] = [this.#hashes, this.#flags]
    this.#hashes = new Float64Array(2 * flags.length)
    this.#flags = new Uint8Array(2 * flags.length)
    this.#size = 0
    flags.forEach((set, slot) => {
      if (set !== 0) this.#add(hashes[slot] ?? 0, set)
    })
  }
}
