/** Where clients reach the cluster, and which machine holds the floating address. */

import type { VNode } from 'preact'
import { endpointRows } from '../../cli/endpoint/rows.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { Pairs, Panel } from '../labels.tsx'

export function Endpoint({ status: { endpoint } }: { readonly status: ClusterStatus }): VNode | null {
  if (endpoint === undefined) return null
  return (
    <Panel title="Address" note="at which clients reach the cluster" wide>
      <Pairs pairs={endpointRows(endpoint)} />
    </Panel>
  )
}
