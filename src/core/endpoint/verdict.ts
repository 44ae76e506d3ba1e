/** Combines what the servers have found about a setting. */

import type { EndpointCheck, EndpointSetting, WebPorts } from '../../model/endpoint/setting.ts'
import { StoreError } from '../../model/errors.ts'
import { shortList } from '../../model/short-list.ts'

type ByMachine<T> = readonly (readonly [machine: string, found: T])[]

/** One line for each distinct text, after the machines that have it. */
export function machineLines<T>(all: ByMachine<T>, textsOf: (found: T) => readonly (string | undefined)[]): string[] {
  const machines = new Map<string, string[]>()
  for (const [name, found] of all) {
    for (const text of textsOf(found)) if (text) machines.set(text, [...(machines.get(text) ?? []), name])
  }
  return [...machines].map(([text, names]) => `machine${names.length > 1 ? 's' : ''} ${shortList(names)}: ${text}`)
}

function showPorts({ s3Tls, s3Port, consolePort }: WebPorts): string {
  return `${s3Tls ? 'HTTPS' : 'HTTP'} on ${s3Port} and the console on ${consolePort}`
}

function refuseIfAny(lines: readonly string[], advice = ''): void {
  if (lines.length > 0)
    throw new StoreError('CONDITION_FAILED', `the address was not set: ${lines.join('; ')}${advice}`)
}

/** Returns the warnings, or throws CONDITION_FAILED. `checks` lacks the machines that did not answer. */
export function judgeChecks({ address }: EndpointSetting, checks: ByMachine<EndpointCheck>, force: boolean): string[] {
  if (address !== '') {
    if (checks.length === 0) refuseIfAny(['no server answered'], ': see "holdfast machine ls"')
    refuseIfAny(machineLines(checks, ({ problem }) => [problem]))
    const fit = checks.filter(([, { unfit }]) => unfit === undefined)
    if (fit.length === 0) refuseIfAny(machineLines(checks, ({ unfit }) => [unfit]))
    const layouts = machineLines(fit, ({ ports }) => [showPorts(ports)])
    if (layouts.length > 1) refuseIfAny(layouts, '. Give all servers the same --port, --s3-port and --s3-tls')
    const advice =
      '. Give an unused address. With --force, any current address ends at once, and clients have none until this one is free'
    if (!force)
      refuseIfAny(
        machineLines(checks, ({ doubt }) => [doubt]),
        advice,
      )
  }
  return machineLines(checks, ({ doubt, unfit, warnings }) => [doubt, unfit, ...warnings])
}
