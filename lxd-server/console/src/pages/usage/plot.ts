// This module is loaded on demand.

import uPlot from "uplot";
import type { Usage, UsageSample } from "../../api/types";
import { date, NONE, sentence } from "../../lib/format";

const HEIGHT = 170;
const SPAN_MIN_SECONDS = 1800;
const DAY_SECONDS = 24 * 3600;
const POWERS_OF_TWO = Array.from({ length: 50 }, (_, power) => 2 ** power);

export interface Quantity {
  title: string;
  fields: (keyof UsageSample)[];
  format: (value: number) => string;
  /** The smallest top of the axis, so that noise does not look like load. */
  least: number;
  isBinary?: boolean;
}

/** Draws a graph, and returns the function that removes it. */
export function plot(element: HTMLElement, usage: Usage, quantity: Quantity): () => void {
  const { fields, format, least, isBinary } = quantity;
  const latest = usage.samples.at(-1);
  const end = latest?.time ?? 0;
  const start = Math.min(usage.samples[0]?.time ?? 0, end - SPAN_MIN_SECONDS);
  const hasDays = end - start > DAY_SECONDS;

  const axis: uPlot.Axis = {
    stroke: color(element, "muted"),
    font: `11px ${getComputedStyle(element).fontFamily}`,
    grid: { stroke: color(element, "line"), width: 1 },
    ticks: { show: false },
  };
  const series = fields.map(
    (field, index): uPlot.Series => ({
      label: fields.length > 1 ? sentence(field) : "Used",
      width: 1.5,
      stroke: color(element, index === 0 ? "accent" : "good"),
      fill: index === 0 ? color(element, "accent-soft") : undefined,
      value: (_, value, _series, point) => {
        const shown = point === null ? latest?.[field] : value;
        return typeof shown === "number" ? format(shown) : NONE;
      },
    }),
  );

  const graph = new uPlot(
    {
      width: element.clientWidth,
      height: HEIGHT,
      cursor: { drag: { x: false } },
      series: [
        { value: (_, time) => date(new Date(1000 * (time ?? end)).toISOString()) },
        ...series,
      ],
      scales: {
        x: { range: () => [start, end] },
        y: { range: (_, _min, max) => [0, Math.max(1.1 * max, least)] },
      },
      axes: [
        {
          ...axis,
          size: 26,
          space: 70,
          values: (_, times) => times.map((time) => tick(time, hasDays)),
        },
        {
          ...axis,
          size: isBinary ? 70 : 44,
          ...(isBinary && { incrs: POWERS_OF_TWO }),
          values: (_, values) => values.map(format),
        },
      ],
    },
    columns(usage, fields),
    element,
  );

  const observer = new ResizeObserver(() =>
    requestAnimationFrame(() => graph.setSize({ width: element.clientWidth, height: HEIGHT })),
  );
  observer.observe(element);
  return () => {
    observer.disconnect();
    graph.destroy();
  };
}

/** Returns the samples by field. Periods without measurements interrupt the lines. */
function columns({ samples, interval }: Usage, fields: (keyof UsageSample)[]): uPlot.AlignedData {
  const points = samples.flatMap((sample, index): (Partial<UsageSample> & { time: number })[] => {
    const pause = sample.time - (samples[index - 1] ?? sample).time;
    return pause > 2 * interval ? [{ time: sample.time - interval }, sample] : [sample];
  });
  return [
    points.map(({ time }) => time),
    ...fields.map((field) => points.map((point) => point[field] ?? null)),
  ];
}

/** Resolves a design token, because a canvas cannot use it. */
function color(element: HTMLElement, token: string): string {
  element.style.outlineColor = `var(--${token})`;
  return getComputedStyle(element).outlineColor;
}

/** Returns the label of a time on the axis. On an axis of several days, midnight shows the day. */
function tick(seconds: number, hasDays: boolean): string {
  const time = new Date(1000 * seconds);
  return hasDays && time.getHours() === 0
    ? time.toLocaleDateString(undefined, { month: "short", day: "numeric" })
    : time.toLocaleTimeString(undefined, { timeStyle: "short" });
}
