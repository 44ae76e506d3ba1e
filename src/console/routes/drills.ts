/** The routes of drills, which run on the live cluster or on a temporary cluster of the console's machine. */

import { planServerDrill } from '../../drills/live/server-drill.ts'
import { serverScenarios } from '../../drills/live/server-scenarios.ts'
import { renderHtml } from '../../drills/report.ts'
import type { DrillReport, DrillRequest } from '../../drills/types.ts'
import { StoreError } from '../../model/errors.ts'
import type { WebAnswer, WebPage } from '../../ports/web.ts'
import { json, safeHeaders } from '../answers.ts'
import type { DrillManager } from '../drills.ts'
import type { LiveDrillView } from '../protocol.ts'
import { Input } from './input.ts'
import { type Call, calling, type Context } from './route.ts'

function drillsOf({ shared }: Context): DrillManager {
  if (shared.drills !== undefined) return shared.drills
  throw new StoreError('NOT_FOUND', 'drills are available only when the console listens on a loopback address')
}

function reportOf(context: Context): DrillReport {
  const { report } = drillsOf(context)
  if (report === undefined) throw new StoreError('NOT_FOUND', 'there is no drill report')
  return report
}

export function showDrill(context: Context): WebPage {
  return json(drillsOf(context).view(new Input(context.request.query).integer('from')))
}

export function startDrill(context: Context): WebPage {
  drillsOf(context).start(context.input.text('scenario'))
  return showDrill(context)
}

export function stopDrill(context: Context): WebPage {
  drillsOf(context).stop()
  return showDrill(context)
}

export function drillReport(context: Context): WebPage {
  return json(reportOf(context))
}

/** Sent as a download, because the console's content security policy would block the report's inline styles. */
export function drillReportPage(context: Context): WebPage {
  const report = reportOf(context)
  const headers = {
    'content-type': 'text/html; charset=utf-8',
    'content-disposition': `attachment; filename="drill-${report.scenario.name}.html"`,
  }
  return { status: 200, headers: { ...safeHeaders, ...headers }, body: renderHtml(report) }
}

function liveRequest(input: Input): DrillRequest {
  const scenario = input.text('scenario')
  if (!serverScenarios.some(({ name }) => name === scenario))
    throw new StoreError('NOT_FOUND', 'there is no such live drill')
  return { scenario, seed: input.integer('seed') }
}

export const showLiveDrills: Call = async ({ admin }, _input, limits): Promise<LiveDrillView> => {
  const status = await admin.drills.status(limits)
  const offered = status.unavailable === null ? serverScenarios : []
  return { ...status, scenarios: offered.map(({ name, title, about, needs }) => ({ name, title, about, needs })) }
}

export const previewLiveDrill: Call = async (store, input, _limits, { signal }) => ({
  targets: (await planServerDrill(store, liveRequest(input), signal)).targets,
})

export function startLiveDrill(context: Context): WebPage {
  const request = liveRequest(context.input)
  const [{ liveDrills }, { key }] = [context.shared, context.caller]
  if (liveDrills === undefined || key === undefined)
    throw new StoreError('CONDITION_FAILED', 'the console runs live drills only on a cluster of "holdfast server"')
  drillsOf(context).startLive(request.scenario, (watch, signal) => liveDrills(key, request, watch, signal))
  return showDrill(context)
}

/** Also stops a drill that was started elsewhere. */
export function stopLiveDrill(context: Context): WebAnswer | Promise<WebAnswer> {
  context.shared.drills?.stopLive()
  return calling(async ({ admin }, _input, limits) => ({ stopped: await admin.drills.stop(limits) }))(context)
}
