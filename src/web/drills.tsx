/** The Drills view: start a failure drill, watch client latency and recovery, and read the report. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { checkRows, loadLines, verdictOf } from '../drills/report.ts'
import type { DrillPhase, DrillReport, LoadSlice, TimelineName } from '../drills/types.ts'
import type { DrillView } from '../console/protocol.ts'
import { getJson, postJson, useQuery } from './api.ts'
import { Chart } from './chart.tsx'
import { type Step, Timeline } from './incidents.tsx'
import { LiveDrills, useLiveDrills } from './operations/live-drills.tsx'
import { useRights } from './session.ts'
import { Details, Panel, StatusIcon, showSpan, Table, type Tone, ErrorNote } from './labels.tsx'

type Drill = NonNullable<DrillView['drill']>

/** Polling intervals while a drill runs, and while idle (another page may start one). */
const runningMs = 500
const idleMs = 3000

const phases: readonly (readonly [DrillPhase, string])[] = [
  ['start', 'Prepare'],
  ['warm-up', 'Warm up'],
  ['baseline', 'Measure'],
  ['failure', 'Inject failure'],
  ['recovery', 'Recover'],
  ['verification', 'Verify every byte'],
]

const points: readonly (readonly [TimelineName, string])[] = [
  ['T0', 'failure'],
  ['T1', 'detected'],
  ['T2', 'repair started'],
  ['T3', 'copies restored and verified'],
  ['T4', 'speed back to normal'],
]

interface Followed {
  readonly view?: DrillView
  readonly slices: readonly LoadSlice[]
  readonly error?: string
}

/** Polls the drill and accumulates its load slices. Each response carries only the new ones. */
function useDrill(): Followed & { readonly refresh: () => void } {
  const [followed, setFollowed] = useState<Followed>({ slices: [] })
  const [round, setRound] = useState(0)
  useEffect(() => {
    const controller = new AbortController()
    let timer: number | undefined
    let number = 0
    let slices: readonly LoadSlice[] = []
    let count = 0
    const take = (view: DrillView): void => {
      const { drill } = view
      const isNew = drill !== null && drill.number !== number
      if (drill !== null) {
        if (isNew && count > 0) slices = []
        else slices = [...slices, ...drill.slices]
        count = isNew && count > 0 ? 0 : drill.slicesFrom + drill.slices.length
        number = drill.number
      }
      setFollowed({ view, slices })
      timer = setTimeout(poll, drill?.state === 'running' ? runningMs : idleMs)
    }
    const poll = (): void => {
      getJson<DrillView>(`/api/drill?from=${count}`, controller.signal).then(take, (error: unknown) => {
        if (controller.signal.aborted) return
        setFollowed((before) => ({ ...before, error: error instanceof Error ? error.message : String(error) }))
        timer = setTimeout(poll, idleMs)
      })
    }
    poll()
    return () => {
      controller.abort()
      clearTimeout(timer)
    }
  }, [round])
  return { ...followed, refresh: () => setRound((before) => before + 1) }
}

function Phases({ drill }: { readonly drill: Drill }): VNode {
  const at =
    drill.phase === 'clean-up' && drill.state === 'running'
      ? phases.length
      : phases.findIndex(([phase]) => phase === drill.phase)
  return (
    <ol class="phases" aria-label="Phases">
      {phases.map(([phase, name], i) => {
        const isOver = drill.state === 'done' || i < at
        const isNow = drill.state === 'running' && i === at
        const tone: Tone = isOver ? 'good' : isNow ? 'busy' : 'none'
        return (
          <li key={phase} class={tone} aria-current={isNow ? 'step' : undefined}>
            <StatusIcon tone={tone} /> {name}
          </li>
        )
      })}
    </ol>
  )
}

/** Single slices are too noisy to plot. */
const joinedMs = 500

/** Merges slices into 500 ms buckets, with the mean weighted by calls. */
function joined(slices: readonly LoadSlice[]): readonly LoadSlice[] {
  const all: LoadSlice[] = []
  for (const slice of slices) {
    const atMs = slice.atMs - (slice.atMs % joinedMs)
    const last = all.at(-1)
    if (last?.atMs !== atMs) {
      all.push({ ...slice, atMs })
      continue
    }
    const done = last.done + slice.done
    all[all.length - 1] = {
      atMs,
      done,
      failed: last.failed + slice.failed,
      meanMs: done === 0 ? 0 : (last.done * last.meanMs + slice.done * slice.meanMs) / done,
      maxMs: Math.max(last.maxMs, slice.maxMs),
    }
  }
  return all
}

function LatencyChart({ drill, slices }: { readonly drill: Drill; readonly slices: readonly LoadSlice[] }): VNode {
  const fromMs = drill.t0Ms ?? slices[0]?.atMs ?? 0
  const marks = drill.points.flatMap(({ name, atMs }) => (atMs === null ? [] : [{ atMs: fromMs + atMs, text: name }]))
  return (
    <Chart
      title="Latency"
      timesMs={slices.map(({ atMs }) => atMs)}
      lines={[
        { name: 'max', colour: 'two', dashed: true, values: slices.map(({ maxMs }) => (maxMs > 0 ? maxMs : null)) },
        { name: 'mean', colour: 'one', values: slices.map(({ done, meanMs }) => (done > 0 ? meanMs : null)) },
      ]}
      show={showSpan}
      least={1000}
      scale="log"
      marks={marks}
      sinceMs={fromMs}
      spanMs={20_000}
    />
  )
}

function stepsOf(drill: Drill): readonly Step[] {
  return points.map(([name, what]) => {
    const point = drill.points.find((one) => one.name === name)
    // T2 and T3 depend on the scenario, so the drill supplies their text. In three drills, all points do.
    const hasOwnPoints = ['lose-site', 'lose-everything', 'kill-volume-gateway'].includes(drill.scenario)
    const said = name === 'T2' || name === 'T3' || hasOwnPoints ? point?.what : undefined
    return {
      name,
      what: said ?? what,
      atMs: point === undefined || point.atMs === null ? null : (drill.t0Ms ?? 0) + point.atMs,
    }
  })
}

function Report({ number }: { readonly number: number }): VNode {
  const { value, error } = useQuery<DrillReport>('/api/drill/report', number)
  if (value === undefined)
    return error === undefined ? <p class="note">Loading the report.</p> : <ErrorNote error={error} />
  const rows = checkRows(value.checks).map(([name = '', before, after, tolerance, verdict]) => ({
    key: name,
    cells: [
      name,
      before,
      after,
      tolerance,
      <span key="verdict" class="state">
        <StatusIcon tone={verdict === 'passed' ? 'good' : verdict === 'FAILED' ? 'bad' : 'none'} />{' '}
        {verdict?.toLowerCase()}
      </span>,
    ],
  }))
  const sentence = verdictOf(value)
  return (
    <>
      <p class={value.passed ? 'outcome good' : 'outcome bad'} role="status">
        <StatusIcon tone={value.passed ? 'good' : 'bad'} /> {sentence.charAt(0).toUpperCase() + sentence.slice(1)}.
      </p>
      {rows.length > 0 && (
        <Table
          label="Service before and after"
          head={['Service', 'Before#', 'After#', 'Tolerance#', 'Verdict']}
          rows={rows}
        />
      )}
      {loadLines(value).map((line) => (
        <p key={line}>{line}</p>
      ))}
      <p>
        <a href="/api/drill/report.html" download>
          Save the report
        </a>
      </p>
    </>
  )
}

interface CurrentProps {
  readonly drill: Drill
  readonly title: string
  readonly slices: readonly LoadSlice[]
  readonly stop: () => void
}

function Current({ drill, title, slices, stop }: CurrentProps): VNode {
  const { state, error, steps, startedMs, number } = drill
  const isRunning = state === 'running'
  return (
    <Panel
      title={title}
      note={
        isRunning ? (
          <button type="button" onClick={stop}>
            Stop
          </button>
        ) : (
          'the last drill'
        )
      }
      wide
    >
      {error !== null && <ErrorNote error={error} />}
      <Phases drill={drill} />
      {state === 'done' && <Report number={number} />}
      <Timeline steps={stepsOf(drill)} open={isRunning} />
      {slices.length > 0 && <LatencyChart drill={drill} slices={joined(slices)} />}
      <details open={isRunning}>
        <summary>Step by step</summary>
        <ol class="steps">
          {steps.map(({ atMs, text }, at) => (
            <li key={at}>
              <time>{showSpan(atMs - startedMs)}</time> {text}
            </li>
          ))}
        </ol>
      </details>
    </Panel>
  )
}

export function Drills(): VNode {
  const { view, slices, error, refresh } = useDrill()
  const [refused, setRefused] = useState<string>()
  const live = useLiveDrills()
  const mayStart = useRights().may('ManageAccess')
  const act = (path: string, body: unknown): void => {
    postJson(path, body).then(
      () => {
        setRefused(undefined)
        refresh()
      },
      (reason: unknown) => setRefused(reason instanceof Error ? reason.message : String(reason)),
    )
  }
  const drill = view?.drill ?? null
  const scenarios = view?.scenarios ?? []
  const trouble = refused ?? error
  return (
    <>
      <h1 tabIndex={-1}>Drills</h1>
      <p class="lead">A drill injects a failure while test clients write and read, and then verifies every byte.</p>
      {trouble !== undefined && <ErrorNote error={trouble} />}
      <div class="panels">
        {drill !== null && (
          <Current
            drill={drill}
            title={
              (drill.isLive ? live?.scenarios : scenarios)?.find(({ name }) => name === drill.scenario)?.title ??
              drill.scenario
            }
            slices={slices}
            stop={() => act(drill.isLive ? '/api/drill/live/stop' : '/api/drill/stop', {})}
          />
        )}
        {live !== undefined && <LiveDrills view={live} isBusy={drill?.state === 'running'} onChange={refresh} />}
        {scenarios.length > 0 && (
          <Panel
            title="Scenarios"
            note={
              mayStart
                ? 'each takes about a minute on a temporary cluster, and does not affect yours'
                : 'only an administrator can start one'
            }
            wide
          >
            <ul class="scenarios">
              {scenarios.map(({ name, title, about }) => (
                <li key={name}>
                  <div>
                    <h3>{title}</h3>
                    <Details summary="What it does">
                      <p>{about}</p>
                    </Details>
                  </div>
                  <button
                    type="button"
                    aria-label={`Start: ${title}`}
                    disabled={!mayStart || drill?.state === 'running'}
                    onClick={() => act('/api/drill', { scenario: name })}
                  >
                    Start
                  </button>
                </li>
              ))}
            </ul>
          </Panel>
        )}
      </div>
    </>
  )
}
