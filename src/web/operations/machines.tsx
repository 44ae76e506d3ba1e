/** The Machines view: adding, maintaining and removing machines, their join tokens, and their storage nodes. */

import type { VNode } from 'preact'
import { useContext, useRef } from 'preact/hooks'
import { showBytes, showName, showTime } from '../../cli/format.ts'
import type { JoinToken, LiveState } from '../../console/protocol.ts'
import type { TokenEntry } from '../../sdk/enrollment/types.ts'
import type { Machine, MachineList } from '../../sdk/machines/types.ts'
import { Copyable } from '../access/copy.tsx'
import { change, postJson, type QueryResult, useQuery } from '../api.ts'
import { Panel, Pending, StatusIcon, showCount, Table, type Tone } from '../labels.tsx'
import { Action, Choice, Field, type Step, useReload, type Values } from '../manage/forms.tsx'
import { Nodes } from '../manage/nodes.tsx'
import { linkTo } from '../route.ts'
import { SessionContext, useRights } from '../session.ts'
import { Disks } from './disks.tsx'
import { Check } from './fields.tsx'
import { operate, Tasks, usePolled } from './tasks.tsx'

const refreshMs = 2000

const tones: Readonly<Record<Machine['state'], Tone>> = {
  up: 'good',
  degraded: 'warn',
  down: 'bad',
  starting: 'busy',
  maintenance: 'busy',
  leaving: 'busy',
}

const memberTexts: Readonly<Record<string, string>> = { leader: 'yes', follower: 'yes', witness: 'no, it only votes' }

const roles = [
  ['server', 'server: data, metadata, S3 and console'],
  ['storage', 'storage: only data'],
] as const

function useMachines(): QueryResult<MachineList> {
  return usePolled<MachineList>('/api/machines', () => refreshMs)
}

/** The machines that have joined since the dialog showed the token. */
function Arrivals(): VNode {
  const machines = useMachines().value?.machines
  const before = useRef<readonly string[]>(undefined)
  before.current ??= machines?.map(({ name }) => name)
  const arrived = machines?.filter(({ name }) => before.current?.includes(name) === false) ?? []
  return (
    <div class="impact" role="status">
      {arrived.length === 0 && (
        <p>
          <StatusIcon tone="busy" /> Waiting for a machine to join.
        </p>
      )}
      {arrived.map(({ name, state }) => (
        <p key={name}>
          <StatusIcon tone={tones[state]} /> Machine {showName(name)} has joined, and is {state}.
        </p>
      ))}
    </div>
  )
}

/** The token lives in the dialog's state, and is gone when the dialog closes. */
async function createToken(values: Values): Promise<Step> {
  const { token, command, expiresMs, isClosed } = await postJson<JoinToken>('/api/token/create', values)
  const power = values['role'] === 'server' ? 'gives full control of the cluster' : 'admits machines that can read data'
  return {
    children: (
      <>
        <p>
          The token {power}: keep it secret. It is not shown again, and is valid until {showTime(expiresMs)} UTC.
        </p>
        {isClosed && (
          <p>
            Other machines cannot reach this server yet. Run <code>holdfast token create</code> on it, and follow those
            steps instead.
          </p>
        )}
        <dl class="secret">
          <Copyable name="1. Copy the token into a file on the new machine" what="the token" text={token} />
          <Copyable
            name="2. Run this there, with that file and the machine’s directories"
            what="the command"
            text={command}
          />
        </dl>
        <Arrivals />
      </>
    ),
  }
}

function MachineActions({ machine: { name: machine, state } }: { readonly machine: Machine }): VNode {
  const { may } = useRights()
  const name = showName(machine)
  const run = (action: string) => (values: Values) => operate(`/api/machine/${action}`, { ...values, machine })
  return (
    <div class="actions">
      {may('Operate') && (state === 'maintenance' || state === 'leaving') && (
        <Action label="Activate" title={`Activate machine ${name}`} run={run('activate')}>
          <p>This ends the maintenance or the unfinished removal. The machine receives new data again.</p>
        </Action>
      )}
      {may('Operate') && (
        <Action
          label="Maintenance"
          title={`Maintenance of machine ${name}`}
          submit="Start maintenance"
          run={run('maintenance')}
        >
          <p>The machine may then stop. The cluster waits for its return, and does not copy its data elsewhere.</p>
          <Field label="Duration" name="for" initial="30m" hint="For example 30m or 4h; at most 7d." required />
          <Check
            name="force"
            flag="--yes"
            label="Proceed even if files would be unreadable, or the cluster would stop, while it is off"
          />
        </Action>
      )}
      {may('Membership') && (
        <Action label="Remove" title={`Remove machine ${name}`} danger run={run('remove')}>
          <p>
            The machine leaves the cluster permanently, and its certificates are revoked. If it runs, its data moves to
            the other machines first.
          </p>
          <Check
            name="force"
            flag="--yes"
            label="Accept less redundancy, and the loss of data that only this machine has if it is down"
          />
        </Action>
      )}
    </div>
  )
}

function MachineTable({ machines }: MachineList): VNode {
  const { may, canChange } = useRights()
  const hasActions = canChange && (may('Operate') || may('Membership'))
  const rows = machines.map((machine) => {
    const { name, role, address, zone, state, members, disks, failedDisks, usedBytes, capacityBytes } = machine
    return {
      key: name,
      cells: [
        <strong key="name">{showName(name)}</strong>,
        <span key="state" class="state">
          <StatusIcon tone={tones[state]} /> {state}
        </span>,
        role ?? '',
        address,
        zone,
        members.map((member) => memberTexts[member.state] ?? member.state).join(', '),
        failedDisks === 0 ? disks : `${disks} (${failedDisks} failed)`,
        capacityBytes === 0 ? '' : `${showBytes(usedBytes)} of ${showBytes(capacityBytes)}`,
        ...(hasActions ? [<MachineActions key="actions" machine={machine} />] : []),
      ],
    }
  })
  const head = ['Machine', 'State', 'Role', 'Address', 'Zone', 'Holds metadata', 'Disks#', 'Used#']
  return (
    <Panel title="All machines" note={showCount(machines.length)} wide>
      <Table label="Machines" head={hasActions ? [...head, 'Actions!'] : head} rows={rows} />
    </Panel>
  )
}

function Tokens({ version, reload }: { readonly version: string; readonly reload: () => void }): VNode | null {
  const canRevoke = useRights().may('ManageAccess')
  const valid = useQuery<readonly TokenEntry[]>('/api/tokens', version).value?.filter(({ state }) => state === 'valid')
  if (valid === undefined || valid.length === 0) return null
  const rows = valid.map(({ id, role, uses, usesMax, expiresMs }) => ({
    key: id,
    cells: [
      <code key="id">{id}</code>,
      role,
      usesMax === null ? uses : `${uses} of ${usesMax}`,
      `${showTime(expiresMs)} UTC`,
      canRevoke && (
        <Action
          key="revoke"
          label="Revoke"
          title={`Revoke token ${id}`}
          danger
          run={() => change('/api/token/revoke', { token: id })}
          onClose={reload}
        >
          <p>No further machine can join with it. Machines that have joined stay.</p>
        </Action>
      ),
    ],
  }))
  return (
    <Panel title="Valid join tokens" wide>
      <Table label="Join tokens" head={['Token', 'Role', 'Uses', 'Expires', 'Actions!']} rows={rows} />
    </Panel>
  )
}

export function Machines({ state }: { readonly state: LiveState | undefined }): VNode {
  // Only a cluster with TLS has join tokens.
  const { hasLogin } = useContext(SessionContext)
  const { may, canChange } = useRights()
  const [version, reload] = useReload()
  const { value, error } = useMachines()
  return (
    <>
      <h1 tabIndex={-1}>Machines</h1>
      <div class="toolbar together">
        {hasLogin && may('ManageAccess') && (
          <Action label="Add a machine" submit="Create token" run={createToken} onClose={reload}>
            <p>A new machine joins with a token.</p>
            <Choice label="Role" name="role" options={roles} />
            <Field label="Token expires after" name="ttl" initial="24h" required />
            <Field label="Number of machines" name="uses" initial="1" hint="Empty: no limit." />
          </Action>
        )}
        <a class="button" href={linkTo('tasks')}>
          Background tasks
        </a>
      </div>
      <Pending value={value} error={error} />
      <div class="panels">
        {canChange && <Tasks view="machines" />}
        {value !== undefined && <MachineTable {...value} />}
        <Disks />
        {hasLogin && may('ReadAccess') && <Tokens version={`${version} ${value?.machines.length}`} reload={reload} />}
        {canChange && may('Operate') && <Nodes state={state} />}
      </div>
    </>
  )
}
