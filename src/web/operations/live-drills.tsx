/** The panel that starts a drill on the live cluster, after showing which nodes it would hit. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { showTime } from '../../cli/format.ts'
import type { LiveDrillView } from '../../console/protocol.ts'
import type { ScenarioSummary } from '../../drills/types.ts'
import { getJson, postJson, useQuery } from '../api.ts'
import { Details, Panel } from '../labels.tsx'
import { Action, type Step, useReload } from '../manage/forms.tsx'
import { useRights } from '../session.ts'

const pollMs = 3000

export function useLiveDrills(): LiveDrillView | undefined {
  const [version, reload] = useReload()
  const { value, error } = useQuery<LiveDrillView>('/api/drill/live', version)
  // The next poll waits for an answer, because it would cancel a slow one.
  useEffect(() => {
    const timer = value === undefined ? undefined : setTimeout(reload, pollMs)
    return () => clearTimeout(timer)
  }, [value, error])
  return value
}

function Start({ scenario, onChange }: { readonly scenario: ScenarioSummary; readonly onChange: () => void }): VNode {
  // The seed selects the target, so that drills reach every machine over time.
  const [seed] = useState(() => String(1 + Math.floor(Math.random() * 1000)))
  const preview = async (): Promise<Step> => {
    const { targets } = await getJson<{ targets: string }>(
      `/api/drill/live/targets?scenario=${scenario.name}&seed=${seed}`,
    )
    return {
      children:
        targets === '' ? (
          <p>The drill changes only its own bucket, and takes no node down.</p>
        ) : (
          <p>
            The drill will take down {targets}. Your clients may pause, and those of an S3 server that is hit must use
            another one. This page stays available.
          </p>
        ),
      submit: 'Run the drill',
      danger: true,
      run: async () => void (await postJson('/api/drill/live', { scenario: scenario.name, seed })),
    }
  }
  return (
    <Action label="Run" title={`Run live: ${scenario.title}`} submit="Check" run={preview} onClose={onChange}>
      <p>The cluster first checks that it can afford this failure. The check changes nothing.</p>
    </Action>
  )
}

interface LiveProps {
  readonly view: LiveDrillView
  /** This console is running a drill. */
  readonly isBusy: boolean
  readonly onChange: () => void
}

export function LiveDrills({ view, isBusy, onChange }: LiveProps): VNode {
  const { running, last, unavailable, scenarios } = view
  const mayRun = useRights().may('Operate')
  const stop = async (): Promise<void> => void (await postJson('/api/drill/live/stop', {}))
  return (
    <Panel title="Live drills" note={mayRun ? 'on your own cluster' : 'only an operator can start one'} wide>
      {unavailable !== null && <p>The console cannot start one here, because {unavailable}.</p>}
      <p>
        {last === null
          ? 'No live drill has run to its end yet.'
          : `The last one, ${last.scenario}, ${last.passed ? 'passed' : 'failed'} on ${showTime(last.startedMs)} UTC.`}
      </p>
      {running !== null && !isBusy && (
        <div>
          The drill {running.scenario} is running.{' '}
          {mayRun && <Action label="Stop" title="Stop the live drill" run={stop} />}
        </div>
      )}
      {scenarios.length > 0 && (
        <ul class="scenarios">
          {scenarios.map((scenario) => (
            <li key={scenario.name}>
              <div>
                <h3>{scenario.title}</h3>
                <Details summary="What it does">
                  <p>{scenario.about}</p>
                </Details>
              </div>
              {mayRun && running === null && !isBusy && <Start scenario={scenario} onChange={onChange} />}
            </li>
          ))}
        </ul>
      )}
    </Panel>
  )
}
