/**
 * Renders a cron line and a systemd timer that run a drill weekly, during working hours so that someone sees the
 * result.
 */

/** Quotes words for a shell. `%` is also quoted, because cron treats it as a newline. */
export function quoted(words: readonly string[]): string {
  return words.map((word) => (/^[\w@+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`)).join(' ')
}

/** `words` is the command with its arguments. `directory` is its working directory. */
export function renderSchedule(scenario: string, words: readonly string[], directory: string): string {
  const command = quoted(words)
  const unit = `holdfast-drill-${scenario}`
  return `# cron (crontab -e): Tuesdays at 10:00; cron mails what it prints
0 10 * * 2  cd ${quoted([directory])} && ${command.replaceAll('%', '\\%')}

# systemd: /etc/systemd/system/${unit}.service
[Unit]
Description=Holdfast drill: ${scenario}
[Service]
Type=oneshot
WorkingDirectory=${directory.replaceAll('%', '%%')}
ExecStart=/bin/sh -c ${quoted([command.replaceAll('%', '%%')])}

# systemd: /etc/systemd/system/${unit}.timer, then: systemctl enable --now ${unit}.timer
[Unit]
Description=Holdfast drill every week: ${scenario}
[Timer]
OnCalendar=Tue 10:00
Persistent=false
[Install]
WantedBy=timers.target
`
}
