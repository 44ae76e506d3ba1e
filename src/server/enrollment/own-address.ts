/** Decides which address takes the place of one that a machine remembers but no longer has. */

export interface AddressFacts {
  /** True for an IP address, other than loopback or a wildcard, that no interface has now. */
  readonly isAbsent: (host: string) => boolean
  /** The addresses at which others may reach the machine, now and at its last start. Release 0.4.0 saved none. */
  readonly own: readonly string[]
  readonly ownBefore: readonly string[] | undefined
  /** The own address that this command names, or that leads to its `--join`. */
  readonly hinted: string | undefined
}

/** `chosen`: by the machine itself. Otherwise the saved option. */
export type AddressSource = 'chosen' | 'listen' | 'advertise'

/** Empty if `host` stays. With several, the operator must choose. */
export function successorsOf(host: string, source: AddressSource, facts: AddressFacts): readonly string[] {
  const { own, ownBefore, hinted } = facts
  if (!facts.isAbsent(host)) return []
  // Behind NAT, the advertised address has never been on an interface.
  const wasOwn = source === 'listen' || (ownBefore?.includes(host) ?? (source === 'chosen' || hinted !== undefined))
  if (wasOwn && hinted !== undefined) return [hinted]
  if (source === 'chosen' && own.length === 1) return own
  // One that the machine had before is on another network, which may be public. The old interface may still come up.
  return wasOwn ? own.filter((one) => ownBefore?.includes(one) !== true) : []
}
