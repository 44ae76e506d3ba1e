/** Plans alert targets. A changed one is replaced as a whole. */

import { describeTarget } from '../../../model/alerts/targets.ts'
import type { Observed } from '../observe.ts'
import type { WantedAlert } from '../read/alerts.ts'
import type { Plan } from './plan.ts'

export function planAlerts(plan: Plan, wanted: readonly WantedAlert[], { alerts }: Observed): void {
  // Removals come first, because they make room.
  for (const { name, field, settings } of wanted) {
    if (settings !== null || !alerts.has(name)) continue
    plan.change('remove', 'alert', name)
    plan.call(field, 'removeAlertTarget', { name })
  }
  for (const { name, field, settings } of wanted) {
    const before = alerts.get(name)
    if (settings === null || before?.isSame === true) continue
    const { kind, destination } = describeTarget(settings)
    const differs = plan.change(before === undefined ? 'create' : 'update', 'alert', name)
    const shown = [differs('kind', before?.kind, kind), differs('destination', before?.destination, destination)]
    if (!shown.includes(true)) differs('settings', '(old settings)', '(new settings)')
    plan.call(field, 'putAlertTarget', { name, settings: JSON.stringify(settings), replace: true })
  }
}
