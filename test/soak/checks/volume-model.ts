/**
 * Knows the bytes of a small volume, and checks reads against them. Pure. Requests must not overlap in time. A check
 * describes the first wrong sector, or returns undefined.
 */

const sectorBytes = 512

function differenceOf(expected: Buffer, found: Buffer, offset: number): string | undefined {
  if (expected.equals(found)) return undefined
  const at = expected.findIndex((byte, index) => byte !== found[index])
  return `sector ${Math.floor((offset + at) / sectorBytes)} has wrong bytes`
}

export class VolumeModel {
  readonly #flushed: Buffer
  readonly #current: Buffer
  readonly #unflushed: { readonly offset: number; readonly bytes: Uint8Array }[] = []

  constructor(bytes: number) {
    this.#flushed = Buffer.alloc(bytes)
    this.#current = Buffer.alloc(bytes)
  }

  /** The model of a snapshot that starts now. */
  copy(): VolumeModel {
    const copy = new VolumeModel(this.#flushed.length)
    copy.write(0, this.#flushed)
    copy.flush()
    for (const { offset, bytes } of this.#unflushed) copy.write(offset, bytes)
    return copy
  }

  /** Call it before the request is sent. A trim is a write of zeros. Offsets and lengths are whole sectors. */
  write(offset: number, bytes: Uint8Array): void {
    this.#current.set(bytes, offset)
    this.#unflushed.push({ offset, bytes })
  }

  /** Call it after a successful reply. */
  flush(): void {
    for (const { offset, bytes } of this.#unflushed.splice(0)) this.#flushed.set(bytes, offset)
  }

  check(offset: number, found: Buffer): string | undefined {
    return differenceOf(this.#current.subarray(offset, offset + found.length), found, offset)
  }

  /** Checks a whole snapshot, or a volume after a crash. Each sector may have its flushed write or a later one. */
  recover(found: Buffer): string | undefined {
    for (const { offset, bytes } of this.#unflushed.splice(0)) {
      for (let at = 0; at < bytes.length; at += sectorBytes) {
        const sector = found.subarray(offset + at, offset + at + sectorBytes)
        if (sector.equals(bytes.subarray(at, at + sectorBytes))) this.#flushed.set(sector, offset + at)
      }
    }
    const difference = differenceOf(this.#flushed, found, 0)
    for (const image of [this.#flushed, this.#current]) image.set(found)
    return difference
  }
}
