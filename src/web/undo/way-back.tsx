/** Tells, before a delete, whether it can be taken back. It promises only what the user's rights let it check. */

import type { VNode } from 'preact'
import { showPeriod } from '../../cli/undo/text.ts'
import type { UndoSetting } from '../../console/objects/protocol.ts'
import type { BucketDetails } from '../../sdk/api/bucket-types.ts'
import { useQuery, withQuery } from '../api.ts'
import { useMay } from '../objects/rights.ts'
import { useRights } from '../session.ts'

/** `details` and `periodMs` are undefined while they are unknown. */
function describe(details: BucketDetails | undefined, periodMs: number | undefined, allVersions: boolean): string {
  const versioning = allVersions ? undefined : details?.config.versioning
  if (versioning === 'Enabled') return 'The bucket has versioning, so the data stays, uses space and can be restored.'
  if (periodMs) return `Undo can restore the data for ${showPeriod(periodMs)}, or for less if space runs short.`
  const ways = [details === undefined && !allVersions && 'versioning', periodMs === undefined && 'undo'].filter(Boolean)
  const fate =
    ways.length === 0 ? 'permanently: undo is off' : `permanently, unless the bucket has ${ways.join(' or ')}`
  return versioning === 'Suspended'
    ? `Versioning is suspended. What was stored without versioning is deleted ${fate}. Other versions stay and use space.`
    : `The data is deleted ${fate}.`
}

interface WayBackProps {
  readonly bucket: string
  readonly allVersions?: boolean
}

export function WayBack({ bucket, allVersions = false }: WayBackProps): VNode {
  const toRead = { action: 'GetBucketVersioning', bucket }
  const { may } = useMay([toRead])
  const mayAsk = useRights().may('Undo')
  const { value: details } = useQuery<BucketDetails>(may(toRead) ? withQuery('/api/bucket', { bucket }) : undefined)
  const { value: undo } = useQuery<UndoSetting>(mayAsk ? withQuery('/api/bucket/undo', { bucket }) : undefined)
  return <p>{describe(details, undo?.periodMs, allVersions)}</p>
}
