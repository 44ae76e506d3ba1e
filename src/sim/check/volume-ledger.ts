/**
 * The model of one block volume: a plain byte array, and the earlier contents of each sector. It outlives the client's process.
 *
 * Writes are numbered, and are made one at a time. A check takes the number of the last write that must be visible. Each sector
 * must then hold its content after that write or after a later one. Without a later write the check is exact.
 * When space is short, a later trim may also have taken effect on its own, ahead of the writes before it.
 */

import { equalBytes } from '../../base/bytes.ts'

const sectorBytes = 512
export const volumeBytes: number = 384 * sectorBytes

interface SectorState {
  readonly write: number
  readonly bytes: Uint8Array
  /** The range of the volume, if the write was a trim. */
  readonly trim?: { readonly start: number; readonly end: number } | undefined
}

/** True if `found`, at `offset` of the volume, is the first state apart from zeros that trims among the others explain. */
function isPartlyTrimmed([first, ...later]: readonly SectorState[], offset: number, found: Uint8Array): boolean {
  const isTrimmed = (at: number): boolean =>
    later.some(({ trim }) => trim !== undefined && trim.start <= at && at < trim.end)
  return found.every(
    (byte, at) => byte === first?.bytes[(offset + at) % sectorBytes] || (byte === 0 && isTrimmed(offset + at)),
  )
}

export class VolumeLedger {
  readonly name: string
  /** The last write that was answered. */
  accepted = 0
  /** The checks after a writer had ended with unflushed writes. */
  recoveries = 0
  /** Numbers the snapshots, because an interrupted one keeps its name. */
  snapshots = 0
  #begun = 0
  #flushed = 0
  readonly #content = new Uint8Array(volumeBytes)
  readonly #sectors: SectorState[][] = Array.from({ length: volumeBytes / sectorBytes }, () => [
    { write: 0, bytes: new Uint8Array(sectorBytes) },
  ])

  constructor(name: string) {
    this.name = name
  }

  /** The last write that a flush has covered. */
  get flushed(): number {
    return this.#flushed
  }

  /** Records a write before it is sent, and returns its number. A trim is a write of zeros. */
  begin(offset: number, bytes: Uint8Array): number {
    const write = ++this.#begun
    this.#content.set(bytes, offset)
    const trim = bytes.every((byte) => byte === 0) ? { start: offset, end: offset + bytes.length } : undefined
    for (let at = offset - (offset % sectorBytes); at < offset + bytes.length; at += sectorBytes) {
      this.#sectors[at / sectorBytes]?.push({ write, trim, bytes: this.#content.slice(at, at + sectorBytes) })
    }
    return write
  }

  noteFlushed(write: number): void {
    this.#flushed = Math.max(this.#flushed, write)
  }

  /** After a restore, only the writes up to `write` are due. */
  rewind(write: number): void {
    this.#flushed = write
  }

  /** Throws unless each sector of `bytes` is as it was after write `since` or a later one. */
  check(what: string, offset: number, bytes: Uint8Array, since: number): void {
    const end = offset + bytes.length
    for (let at = offset - (offset % sectorBytes); at < end; at += sectorBytes) {
      const [from, to] = [Math.max(at, offset), Math.min(at + sectorBytes, end)]
      const found = bytes.subarray(from - offset, to - offset)
      const states = this.#sectors[at / sectorBytes] ?? []
      const due = states.findLast(({ write }) => write <= since)?.write ?? 0
      const match = states.findLast((state) => equalBytes(state.bytes.subarray(from - at, to - at), found))
      if (match !== undefined && match.write >= due) continue
      if (states.some(({ write }, index) => write >= due && isPartlyTrimmed(states.slice(index), from, found))) continue
      const holds = match === undefined ? 'bytes that it never had' : `its content after write ${match.write}`
      throw new Error(
        `volume ${this.name}, ${what}: sector ${at / sectorBytes} holds ${holds}, but write ${due} is due`,
      )
    }
  }

  /** Checks the whole volume as a new writer finds it. That content is durable, so lost writes must never return. */
  recover(bytes: Uint8Array): void {
    if (bytes.length !== volumeBytes) throw new Error(`volume ${this.name} has ${bytes.length} bytes`)
    this.check('after opening', 0, bytes, this.#flushed)
    if (this.#begun > this.#flushed) this.recoveries++
    this.accepted = this.begin(0, bytes)
    this.noteFlushed(this.accepted)
  }
}
