/** The S3 requests that were refused in the last day, each with the command that would allow it. */

import type { VNode } from 'preact'
import { refusalCaution, showRefusedCaller } from '../../cli/access/refusals.ts'
import { showName } from '../../cli/format.ts'
import type { RefusedRequests } from '../../sdk/usage/types.ts'
import { useQuery } from '../api.ts'
import { Panel, showCount, showSpan, Table } from '../labels.tsx'
import { useRights } from '../session.ts'

const refreshMs = 5000
const shownMax = 20

export function Refusals({ nowMs }: { readonly nowMs: number }): VNode | null {
  const path = useRights().may('ReadAccess') ? '/api/refusals' : undefined
  const { value: groups = [] } = useQuery<readonly RefusedRequests[]>(path, Math.floor(nowMs / refreshMs))
  if (groups.length === 0) return null
  const rows = groups.slice(0, shownMax).map((group) => ({
    key: JSON.stringify([group.key, group.bucket, group.code, group.subject]),
    cells: [
      showName(showRefusedCaller(group)),
      showName(group.bucket),
      showName(`${group.code}: ${group.reason}`),
      showCount(group.count),
      `${showSpan(group.ageMs)} ago`,
      <code key="command">{showName(group.command)}</code>,
    ],
  }))
  return (
    <Panel title="Refused requests" note={refusalCaution} wide>
      <Table label="Refused requests" head={['Caller', 'Bucket', 'Cause', 'Count#', 'Last', 'Command']} rows={rows} />
    </Panel>
  )
}
