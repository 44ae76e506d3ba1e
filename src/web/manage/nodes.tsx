/** The storage nodes of the Machines view: maintenance and drain. Each shows its impact first, and a refused action needs a second confirmation. */

import type { VNode } from 'preact'
import type { LiveState, NodeOutcome, NodePreview } from '../../console/protocol.ts'
import { change, postJson, useQuery, withQuery } from '../api.ts'
import { ErrorNote, Panel, Pending, StatusIcon, showCount, Table } from '../labels.tsx'
import { toneOf } from '../overview/map.tsx'
import { Action, Field, type Step, type Values } from './forms.tsx'

type Node = NonNullable<LiveState['status']>['nodes'][number]

const drainCheckMs = 15_000

function Impact({ node }: { readonly node: string }): VNode {
  const { value, error } = useQuery<NodePreview>(withQuery('/api/node/impact', { node }))
  return (
    <div class="impact">
      <h3>Impact of losing {node}</h3>
      <Pending value={value} error={error} />
      {value !== undefined && <p>{value.impact.replace(/^it/, 'It')}.</p>}
    </div>
  )
}

/** Chunk counts cannot show the end of a drain, because unneeded replicas stay on disk for a while. */
function Draining({ node, nowMs }: { readonly node: string; readonly nowMs: number }): VNode {
  const { value } = useQuery<NodePreview>(withQuery('/api/node/impact', { node }), Math.floor(nowMs / drainCheckMs))
  return <>{value?.isNeeded === false ? 'drained' : 'draining'}</>
}

async function direct(path: string, values: Values): Promise<Step | undefined> {
  const { done, reason } = await postJson<NodeOutcome>(path, values)
  if (done) return undefined
  return {
    children: <ErrorNote error={`Not done: ${reason}.`} />,
    submit: 'Proceed anyway',
    danger: true,
    run: () => change(path, { ...values, force: true }),
  }
}

function NodeActions({ id: node, mode }: Pick<Node, 'id' | 'mode'>): VNode {
  return (
    <div class="actions">
      {mode !== 'active' && (
        <Action label="Activate" title={`Activate ${node}`} run={() => change('/api/node/activate', { node })}>
          <p>The node returns to normal service and receives new data.</p>
        </Action>
      )}
      <Action
        label="Maintenance"
        title={`Maintenance of ${node}`}
        submit="Start maintenance"
        run={(values) => direct('/api/node/maintenance', { ...values, node })}
      >
        <p>The node receives no new data. Its data is not copied elsewhere while most of the copies are reachable.</p>
        <Impact node={node} />
        <Field label="Duration" name="for" initial="30m" hint="For example 30m or 4h; at most 7d." required />
      </Action>
      {mode !== 'draining' && (
        <Action label="Drain" title={`Drain ${node}`} run={() => direct('/api/node/drain', { node })}>
          <p>All its data moves to other nodes. The node keeps serving reads meanwhile.</p>
          <Impact node={node} />
        </Action>
      )}
    </div>
  )
}

export function Nodes({ state }: { readonly state: LiveState | undefined }): VNode | null {
  const nodes = state?.status?.nodes
  const rows = (nodes ?? []).map((node) => ({
    key: node.id,
    cells: [
      <span key="node" class="state">
        <StatusIcon tone={toneOf(node)} /> <strong>{node.id}</strong>
      </span>,
      node.zone,
      node.machine || '-',
      node.health,
      node.mode === 'draining' ? <Draining key="mode" node={node.id} nowMs={state?.statusMs ?? 0} /> : node.mode,
      node.disks.some(({ heard }) => heard)
        ? showCount(node.disks.reduce((sum, { chunks }) => sum + chunks, 0))
        : 'unknown',
      <NodeActions key="actions" id={node.id} mode={node.mode} />,
    ],
  }))
  if (nodes === undefined) return null
  return (
    <Panel title="Storage nodes" note="the processes that serve the disks" wide>
      <Table
        label="Storage nodes"
        head={['Node', 'Zone', 'Machine', 'Health', 'Mode', 'Pieces of files#', 'Actions!']}
        rows={rows}
      />
    </Panel>
  )
}
