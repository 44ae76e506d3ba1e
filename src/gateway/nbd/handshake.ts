/**
 * The fixed newstyle handshake: answers options until the client has chosen an export.
 *
 * Invariant: a server with TLS tells nothing about its volumes before the client's certificate is verified.
 */

import { asStoreError, type StoreError } from '../../model/errors.ts'
import { volumeLimits } from '../../model/volumes.ts'
import type { Log } from '../../ports/log.ts'
import type { ExportFacts, Exports, Lease } from './exports.ts'
import type { NbdLimits } from './limits.ts'
import type { Link, NbdTls } from './link.ts'
import { parseContextQuery, parseExportQuery, ProtocolError } from './parser.ts'
import {
  allocationContext,
  exportFlags,
  greeting,
  handshakeFlags,
  infoTypes,
  optionError,
  optionReply,
  options,
  replies,
  uint16,
  uint32,
  uint64,
} from './protocol.ts'

const preferredBlockBytes = 4096

export interface HandshakeParts {
  readonly attachments: Exports
  readonly limits: NbdLimits
  readonly log: Log
  readonly tls: (() => NbdTls) | undefined
}

export interface Agreement {
  readonly lease: Lease
  readonly isStructured: boolean
  readonly hasAllocation: boolean
}

function replyOf({ code }: StoreError): number {
  if (code === 'SHUTTING_DOWN') return replies.shutdown
  const isPolicy = code === 'CONDITION_FAILED' || code === 'PERMISSION_DENIED' || code === 'UNAUTHENTICATED'
  return isPolicy ? replies.policy : replies.unknown
}

export class Handshake {
  readonly #link: Link
  readonly #parts: HandshakeParts
  #isSecure = false
  #isStructured = false
  #wantsZeroes = true
  /** The export for which the client selected `base:allocation`. */
  #allocationOf: string | undefined
  #agreement: Agreement | undefined
  #isOver = false
  #hasLogged = false
  #leftMs: number
  #timer: NodeJS.Timeout | undefined
  #timerStartMs = 0
  #isLate = false

  constructor(link: Link, parts: HandshakeParts) {
    this.#link = link
    this.#parts = parts
    this.#leftMs = parts.limits.handshakeMs
  }

  /** Undefined if the client chose no export. Rejects with a ProtocolError. */
  async run(): Promise<Agreement | undefined> {
    this.#startTimer()
    try {
      await this.#negotiate()
    } finally {
      clearTimeout(this.#timer)
    }
    if (this.#isLate && this.#agreement === undefined) throw new ProtocolError('the handshake took too long')
    return this.#agreement
  }

  async #negotiate(): Promise<void> {
    const link = this.#link
    const { limits } = this.#parts
    await link.sendAndWait(greeting())
    const flags = await link.read((parser) => parser.bytes(4)?.readUInt32BE(0))
    if (flags === undefined) return
    if ((flags & ~handshakeFlags.noZeroes) !== handshakeFlags.fixedNewstyle) {
      throw new ProtocolError('the client does not speak the fixed newstyle handshake')
    }
    this.#wantsZeroes = (flags & handshakeFlags.noZeroes) === 0
    for (let count = 0; !this.#isOver && !link.isClosed; count++) {
      if (count === limits.options) throw new ProtocolError('the handshake has too many options')
      const header = await link.read((parser) => parser.optionHeader())
      if (header === undefined) return
      const { option, length } = header
      if (length > limits.optionBytes) {
        const message = `an option has ${length} bytes, and the limit is ${limits.optionBytes}`
        if (option !== options.exportName) await link.sendAndWait(optionError(option, replies.tooBig, message))
        throw new ProtocolError(message)
      }
      const data = await link.read((parser) => parser.bytes(length))
      if (data === undefined) return
      const answer = await this.#answer(option, data)
      if (answer.length > 0) await link.sendAndWait(Buffer.concat(answer))
    }
  }

  #answer(option: number, data: Buffer): Buffer[] | Promise<Buffer[]> {
    if (option === options.abort) {
      this.#isOver = true
      return [optionReply(option, replies.ack)]
    }
    if (this.#parts.tls !== undefined && !this.#isSecure && option !== options.startTls) {
      if (option === options.exportName) throw new ProtocolError('the client does not use TLS')
      return [optionError(option, replies.tlsRequired, 'this gateway requires TLS and a client certificate')]
    }
    const takesNoData = option === options.list || option === options.startTls || option === options.structuredReply
    if (takesNoData && data.length > 0) return [optionError(option, replies.invalid, 'this option takes no data')]
    switch (option) {
      case options.startTls:
        return this.#startTls(option)
      case options.structuredReply:
        if (this.#isStructured) return [optionError(option, replies.invalid, 'structured replies are already in use')]
        this.#isStructured = true
        return [optionReply(option, replies.ack)]
      case options.listMetaContext:
      case options.setMetaContext:
        return this.#contexts(option, data)
      case options.list:
        return this.#withCluster(option, () => this.#list(option))
      case options.info:
      case options.go:
        return this.#withCluster(option, () => this.#describe(option, data))
      case options.exportName:
        return this.#withCluster(option, () => this.#exportName(data.toString()))
      default:
        return [optionError(option, replies.unsupported, `option ${option} is not supported`)]
    }
  }

  async #startTls(option: number): Promise<Buffer[]> {
    const { tls } = this.#parts
    if (tls === undefined) return [optionError(option, replies.policy, 'this gateway has no TLS certificate')]
    if (this.#isSecure) return [optionError(option, replies.invalid, 'TLS is already in use')]
    await this.#link.startTls(optionReply(option, replies.ack), tls())
    this.#isSecure = true
    return []
  }

  #contexts(option: number, data: Buffer): Buffer[] {
    const isSet = option === options.setMetaContext
    if (isSet) this.#allocationOf = undefined
    if (isSet && !this.#isStructured) return [optionError(option, replies.invalid, 'ask for structured replies first')]
    const asked = parseContextQuery(data)
    if (asked === undefined) return [optionError(option, replies.invalid, 'the option is malformed')]
    const { name, queries } = asked
    const listsAll = !isSet && (queries.length === 0 || queries.includes('base:'))
    const ack = optionReply(option, replies.ack)
    if (!listsAll && !queries.includes(allocationContext.name)) return [ack]
    if (isSet) this.#allocationOf = name
    const id = uint32(isSet ? allocationContext.id : 0)
    return [optionReply(option, replies.metaContext, id, Buffer.from(allocationContext.name)), ack]
  }

  async #list(option: number): Promise<Buffer[]> {
    const names = (await this.#parts.attachments.names()).map((name) => Buffer.from(name))
    const servers = names.map((name) => optionReply(option, replies.server, uint32(name.length), name))
    return [...servers, optionReply(option, replies.ack)]
  }

  async #describe(option: number, data: Buffer): Promise<Buffer[]> {
    const asked = parseExportQuery(data)
    if (asked === undefined) return [optionError(option, replies.invalid, 'the option is malformed')]
    const { name, wanted } = asked
    const facts = option === options.go ? await this.#choose(name) : await this.#parts.attachments.describe(name)
    const info = (type: number, ...parts: Buffer[]): Buffer => optionReply(option, replies.info, uint16(type), ...parts)
    return [
      info(infoTypes.export, this.#sizeAndFlags(facts)),
      info(infoTypes.blockSize, uint32(1), uint32(preferredBlockBytes), uint32(volumeLimits.requestBytesMax)),
      ...(wanted.includes(infoTypes.name) ? [info(infoTypes.name, Buffer.from(name))] : []),
      optionReply(option, replies.ack),
    ]
  }

  async #exportName(name: string): Promise<Buffer[]> {
    this.#isOver = true
    return [this.#sizeAndFlags(await this.#choose(name)), Buffer.alloc(this.#wantsZeroes ? 124 : 0)]
  }

  async #choose(name: string): Promise<ExportFacts> {
    const lease = await this.#parts.attachments.acquire(name)
    this.#agreement = { lease, isStructured: this.#isStructured, hasAllocation: this.#allocationOf === name }
    this.#isOver = true
    return lease.attachment
  }

  #sizeAndFlags({ size, isReadOnly }: ExportFacts): Buffer {
    const { hasFlags, flush, multiConnection, readOnly, fua, trim, writeZeroes, dontFragment } = exportFlags
    const access = isReadOnly ? readOnly : fua | trim | writeZeroes
    const flags = hasFlags | flush | multiConnection | access | (this.#isStructured ? dontFragment : 0)
    return Buffer.concat([uint64(size), uint16(flags)])
  }

  /** Turns a failure into the option's error. The time does not count against the client. */
  async #withCluster(option: number, work: () => Promise<Buffer[]>): Promise<Buffer[]> {
    clearTimeout(this.#timer)
    this.#leftMs -= performance.now() - this.#timerStartMs
    try {
      return await work()
    } catch (error) {
      const failure = asStoreError(error, 'answer an NBD option')
      // Many clients do not show the message.
      if (!this.#hasLogged) this.#parts.log.warn('nbd export refused', { reason: failure.message })
      this.#hasLogged = true
      // NBD_OPT_EXPORT_NAME has no error reply.
      return option === options.exportName ? [] : [optionError(option, replyOf(failure), failure.message)]
    } finally {
      this.#startTimer()
    }
  }

  #startTimer(): void {
    this.#timerStartMs = performance.now()
    const giveUp = (): void => {
      this.#isLate = true
      this.#link.destroy()
    }
    this.#timer = setTimeout(giveUp, Math.max(1, this.#leftMs))
  }
}
