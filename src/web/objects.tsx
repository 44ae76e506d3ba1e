/** The Objects view: chooses between the buckets, a folder, one object and the settings of a bucket. */

import type { VNode } from 'preact'
import type { LiveState } from '../console/protocol.ts'
import { BucketSettings } from './bucket/settings.tsx'
import type { UploadQueue } from './manage/upload-queue.ts'
import { Buckets } from './objects/buckets.tsx'
import { Listing } from './objects/listing.tsx'
import { ObjectView } from './objects/object.tsx'
import { linkTo } from './route.ts'

interface ObjectsProps {
  readonly route: readonly string[]
  readonly state: LiveState | undefined
  readonly uploads: UploadQueue
}

/** Changes when replicas are lost or repaired. */
function repairVersion(state: LiveState | undefined): string {
  const { chunks, repair, nodes = [] } = state?.status ?? {}
  return `${chunks?.degraded} ${repair?.repaired} ${nodes.filter(({ health }) => health === 'down').length}`
}

export function Objects({ route, state, uploads }: ObjectsProps): VNode {
  const [view, bucket = '', at = '', search = '', tab] = route
  if (bucket === '') return <Buckets stored={uploads.stored} />
  if (tab === 'settings') return <BucketSettings key={bucket} bucket={bucket} />
  if (view === 'object')
    return <ObjectView key={`${bucket}/${at}`} bucket={bucket} name={at} version={repairVersion(state)} />
  return <Listing key={linkTo(...route)} bucket={bucket} prefix={at} search={search} uploads={uploads} />
}
