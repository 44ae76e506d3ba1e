/** The Quotas view: the limits of the cluster and of buckets, with their usage. */

import type { VNode } from 'preact'
import { showBytes } from '../../cli/format.ts'
import type { QuotaEntry } from '../../sdk/api/admin-types.ts'
import { change, useQuery } from '../api.ts'
import { Panel, Pending, showCount, showShare, Table } from '../labels.tsx'
import { Action, Field, useReload } from './forms.tsx'

/** A size in the largest unit that loses nothing, so that saving the form again keeps the limit. */
function exactSize(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  const power = units.findLastIndex((_, at) => bytes % 1024 ** at === 0)
  return `${bytes / 1024 ** power} ${units[power]}`
}

function Limits({ bytesMax = 0, objectsMax = 0 }: Partial<QuotaEntry>): VNode {
  return (
    <>
      <Field
        label="Size limit"
        name="bytes"
        initial={bytesMax === 0 ? '' : exactSize(bytesMax)}
        hint="For example 500 GiB. Empty: no limit."
      />
      <Field
        label="Object limit"
        name="objects"
        initial={objectsMax === 0 ? '' : String(objectsMax)}
        hint="Empty: no limit."
      />
    </>
  )
}

function showUsage(used: number, max: number, show: (value: number) => string): string {
  return max === 0 ? `${show(used)}, no limit` : `${show(used)} of ${show(max)} (${showShare(used / max)})`
}

export function Quotas(): VNode {
  const [version, reload] = useReload()
  const { value, error } = useQuery<readonly QuotaEntry[]>('/api/quotas', version)
  const rows = (value ?? []).map((quota) => {
    const { bucket, bytes, bytesMax, objects, objectsMax } = quota
    const target = bucket === null ? { cluster: true } : { bucket }
    return {
      key: bucket ?? '',
      cells: [
        bucket ?? <b>Whole cluster</b>,
        showUsage(bytes, bytesMax, showBytes),
        showUsage(objects, objectsMax, showCount),
        <Action
          key="edit"
          label="Edit"
          title={`Edit the quota of ${bucket ?? 'the cluster'}`}
          submit="Save"
          run={(values) => change('/api/quota', { ...values, ...target })}
          onClose={reload}
        >
          <Limits {...quota} />
        </Action>,
      ],
    }
  })
  return (
    <>
      <h1 tabIndex={-1}>Quotas</h1>
      <div class="toolbar">
        <Action
          label="Set a bucket quota"
          submit="Save"
          run={(values) => change('/api/quota', values)}
          onClose={reload}
        >
          <Field label="Bucket" name="bucket" required />
          <Limits />
        </Action>
      </div>
      <Pending value={value} error={error} />
      {value !== undefined && (
        <Panel title="Usage and limits" note="each file counts once, without its copies" wide>
          <Table label="Quotas" head={['Bucket', 'Size', 'Objects', 'Actions!']} rows={rows} />
        </Panel>
      )}
    </>
  )
}
