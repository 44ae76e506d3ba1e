/** The S3 requests that gateways have refused, grouped by key, bucket and cause (docs/operating/clients.md). */

export const refusalLimits = {
  /** Groups of callers that have proved a key. */
  provedMax: 200,
  /** Anyone can cause the other groups, so those never displace the first. */
  othersMax: 50,
  /** Characters of each text. */
  textMax: 400,
  keepMs: 24 * 3_600_000,
} as const

/** Clients choose some of the texts. As the message RefusedRequests. */
export interface RefusalGroup {
  /** The id of the access key, or the start of an unknown one. Empty for a request without a key. */
  readonly key: string
  /** Empty unless the signature was right. */
  readonly user: string
  /** Empty if the request named none. */
  readonly bucket: string
  /** S3's error code, or `Cors` or `PlainHttp`. */
  readonly code: string
  /** Tells causes with one code apart: the action, the origin or the operation. */
  readonly subject: string
  readonly reason: string
  /** Would allow the request. Empty if only the client can correct it. */
  readonly command: string
  /** The address of the latest client. */
  readonly from: string
  readonly count: number
}

export function boundedRefusal(group: RefusalGroup): RefusalGroup {
  const cut = (text: string): string => text.slice(0, refusalLimits.textMax).toWellFormed()
  return {
    key: cut(group.key),
    user: cut(group.user),
    bucket: cut(group.bucket),
    code: cut(group.code),
    subject: cut(group.subject),
    reason: cut(group.reason),
    // A part of a command could do something else.
    command: group.command.length > refusalLimits.textMax ? '' : group.command,
    from: cut(group.from),
    count: group.count,
  }
}

/** Keeps the groups that were seen last. */
export class RefusalTable<Group extends RefusalGroup = RefusalGroup> {
  readonly #proved = new Map<string, Group>()
  readonly #others = new Map<string, Group>()

  get size(): number {
    return this.#proved.size + this.#others.size
  }

  /** Those of proved keys first, and in each kind the latest first. */
  get groups(): Group[] {
    return [...this.#others.values(), ...this.#proved.values()].reverse()
  }

  add(group: Group): void {
    const [table, max] =
      group.user === '' ? [this.#others, refusalLimits.othersMax] : [this.#proved, refusalLimits.provedMax]
    const id = JSON.stringify([group.key, group.bucket, group.code, group.subject])
    const count = Math.min(group.count + (table.get(id)?.count ?? 0), Number.MAX_SAFE_INTEGER)
    table.delete(id)
    table.set(id, { ...group, count })
    const [oldest = ''] = table.keys()
    if (table.size > max) table.delete(oldest)
  }

  /** Keeps only the groups for which `holds` is true. */
  keep(holds: (group: Group) => boolean): void {
    for (const table of [this.#proved, this.#others])
      for (const [id, group] of table) if (!holds(group)) table.delete(id)
  }
}
