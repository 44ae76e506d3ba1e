/** The S3 gateways on the overview. */

import type { VNode } from 'preact'
import type { GatewayStatus } from '../sdk/api/gateway-types.ts'
import { Panel, StatusIcon, showAgo, Table } from './labels.tsx'

interface GatewaysProps {
  readonly gateways: readonly GatewayStatus[]
  readonly nowMs: number
}

export function Gateways({ gateways, nowMs }: GatewaysProps): VNode {
  const rows = gateways.map(({ id, address, state, sinceMs, version }) => ({
    key: id,
    cells: [
      id,
      <span key="state" class="state">
        <StatusIcon tone={state === 'up' ? 'good' : 'bad'} /> {state}
      </span>,
      showAgo(sinceMs, nowMs),
      address,
      version,
    ],
  }))
  const up = gateways.filter(({ state }) => state === 'up').length
  return (
    <Panel title="S3 gateways" note={`${up} of ${gateways.length} up`} wide>
      <Table label="S3 gateways" head={['Gateway', 'State', 'Since', 'Address', 'Version']} rows={rows} />
    </Panel>
  )
}
