/** What a point does with each kind of record of the metadata state (docs/formats/meta-state.md). */

import { toHex } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'

/** A dot stands for the end of the key. The longer of two matching prefixes applies. */
const prefixes = {
  /** Belong to the point, as far as an included bucket uses them. */
  kept: {
    cluster: 'A C. a R 2 8',
    buckets: 'b B F E Y f\x00',
    versions: 'o W h M Db',
    content: 'm T N p c',
    access: 'X U K P V 4 5 1a 1r 1u 6s &r',
    jobs: 'J. Jd Jp Js z',
    endpoint: '1e',
    alerts: '1l 1s',
    usage: '7b 7u 7n 7l 9',
  },
  /** Only read, to compute other records. */
  read: { stripes: 'Z' },
  dropped: {
    history: 'Cn Ce Cs Ch Co 1c j 0',
    machines: 'n k i G L S 1m 1t 1p 1w 1D',
    replicas: 'd s v x H I Q 3 1F',
    garbage: 't g ~',
    writers: 'l u O y Jl',
    replies: 'w q e r Dc Dq 7s',
    deliveries: 'f\x01 F\xfe',
    derived: '# $ 1# % &l &t',
  },
} as const

type Treatment = keyof typeof prefixes

const keyEnd = 256
const anyByte = 257

function slotOf(first: number, second: number): number {
  return first * (anyByte + 1) + second
}

const treatments: ReadonlyMap<number, Treatment> = new Map(
  (['kept', 'read', 'dropped'] as const).flatMap((treatment) =>
    Object.values<string>(prefixes[treatment])
      .flatMap((line) => line.split(' '))
      .map((prefix): [number, Treatment] => {
        const second = prefix.length === 1 ? anyByte : prefix[1] === '.' ? keyEnd : prefix.charCodeAt(1)
        return [slotOf(prefix.charCodeAt(0), second), treatment]
      }),
  ),
)

/** Throws for an unknown kind, because a guess could give a point that does not restore. */
export function treatmentOf(key: Uint8Array): Treatment {
  const first = key[0] ?? 0
  const treatment = treatments.get(slotOf(first, key[1] ?? keyEnd)) ?? treatments.get(slotOf(first, anyByte))
  if (treatment !== undefined) return treatment
  throw new StoreError(
    'INCOMPATIBLE_VERSION',
    `the metadata has an unknown record with the prefix 0x${toHex(key.subarray(0, 2))}: use a newer version of Holdfast`,
  )
}

/** The first byte of a key, as a character. */
export function letterOf(key: Uint8Array): string {
  return String.fromCharCode(key[0] ?? 0)
}
