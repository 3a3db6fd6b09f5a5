// The dashboard's icons, as SVG strokes on a 20 by 20 grid.

const PATHS = {
  overview: "M3 3h6v8H3zM11 3h6v4h-6zM11 9h6v8h-6zM3 13h6v4H3z",
  keys: "M7.5 12.5a4 4 0 1 1 2.8-1.2L17 18M13.5 14.5l2-2M8 7.5v0",
  search: "M8.5 3a5.5 5.5 0 1 1 0 11 5.5 5.5 0 0 1 0-11zM12.5 12.5L17 17",
  queue: "M3 6v8M6.5 6v8M10 6v8M13 10h4.5M15.2 7.5l2.5 2.5-2.5 2.5",
  console: "M3 4h14v12H3zM6 8l2.5 2L6 12M10.5 12.5H14",
  pulse: "M2.5 10.5h3.2L8 4.5l4 11 2.3-5h3.2",
  pie: "M10 3a7 7 0 1 1 0 14 7 7 0 0 1 0-14zM10 3v7l6 3.5",
  events: "M4 5h.01M4 10h.01M4 15h.01M7.5 5H17M7.5 10H17M7.5 15H17",
  cluster:
    "M10 3.2a2.3 2.3 0 1 1 0 4.6 2.3 2.3 0 0 1 0-4.6zM4.8 12.2a2.3 2.3 0 1 1 0 4.6 2.3 2.3 0 0 1 0-4.6zM15.2 12.2a2.3 2.3 0 1 1 0 4.6 2.3 2.3 0 0 1 0-4.6zM8.9 7.5l-2.9 4.9M11.1 7.5l2.9 4.9M7.1 14.5h5.8",
  archive: "M2.5 4h15v3.5h-15zM4 7.5V16h12V7.5M8 11h4",
  users:
    "M7.5 9.5a3 3 0 1 0 0-6 3 3 0 0 0 0 6zM2 16.5c0-3 2.2-5 5.5-5s5.5 2 5.5 5M13 3.8a3 3 0 0 1 0 5.4M15 12c1.8.7 3 2.3 3 4.5",
  settings:
    "M3 6h8M15 6h2M3 14h2M9 14h8M13 4a2 2 0 1 1 0 4 2 2 0 0 1 0-4zM7 12a2 2 0 1 1 0 4 2 2 0 0 1 0-4z",
  sun: "M10 6.5a3.5 3.5 0 1 1 0 7 3.5 3.5 0 0 1 0-7zM10 2v1.5M10 16.5V18M2 10h1.5M16.5 10H18M4.3 4.3l1.1 1.1M14.6 14.6l1.1 1.1M4.3 15.7l1.1-1.1M14.6 5.4l1.1-1.1",
  moon: "M16.5 12A7 7 0 0 1 8 3.5 7 7 0 1 0 16.5 12z",
  close: "M5 5l10 10M15 5L5 15",
  check: "M4 10.5l4 4 8-9",
  warning: "M10 3l7.5 13.5h-15zM10 8.5v3.5M10 14.3v0",
  back: "M12 4l-6 6 6 6",
} as const;

/** The name of an available icon. */
export type IconName = keyof typeof PATHS;

/** A decorative icon. It is hidden from screen readers, so it needs an accompanying label. */
export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="picture" viewBox="0 0 20 20" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
