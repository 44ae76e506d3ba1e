/** The routes of drills, which run on a temporary cluster of the console's machine. */

import { renderHtml } from '../../drills/report.ts'
import type { DrillReport } from '../../drills/types.ts'
import { StoreError } from '../../model/errors.ts'
import type { WebPage } from '../../ports/web.ts'
import { json, safeHeaders } from '../answers.ts'
import type { DrillManager } from '../drills.ts'
import { Input } from './input.ts'
import type { Context } from './route.ts'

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
