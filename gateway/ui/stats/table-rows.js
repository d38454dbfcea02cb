// Which rows a table of the statistics shows: their order and their number.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { number } from "../text/format.js";

/** A click adds this many rows. All 10,000 groups at once would make the view slow. */
const rowsPerClick = 100;

/**
 * The column by which the user has sorted a table. The highest value comes first.
 * @template T
 */
export class RowOrder {
  /**
   * @param {{[name: string]: (row: T) => number}} columns
   * @param {string} column the first choice
   * @param {() => void} changed
   */
  constructor(columns, column, changed) {
    this.columns = columns;
    this.column = column;
    this.changed = changed;
  }

  /** @param {T[]} rows */
  sort(rows) {
    const value = this.columns[this.column];
    return rows.toSorted((a, b) => value(b) - value(a));
  }

  /**
   * The head of a column, which sorts by it.
   * @param {string} name
   * @param {string} [className]
   */
  head(name, className = "") {
    const choose = () => {
      this.column = name;
      this.changed();
    };
    return html`<th scope="col" class="number ${className}"
      aria-sort=${name === this.column ? "descending" : nothing}><button @click=${choose}>${name}</button></th>`;
  }
}

/** The number of rows that a table shows. */
export class RowLimit {
  /**
   * @param {number} rows at first
   * @param {() => void} changed
   */
  constructor(rows, changed) {
    this.rows = rows;
    this.changed = changed;
  }

  /**
   * The button that shows more rows, if there are any.
   * @param {number} total
   * @param {string} things
   */
  button(total, things) {
    if (total <= this.rows) return nothing;
    const showMore = () => {
      this.rows += rowsPerClick;
      this.changed();
    };
    const amount = total <= this.rows + rowsPerClick ? "all" : `${rowsPerClick} more of`;
    return html`<button @click=${showMore}>Show ${amount} ${number(total)} ${things}</button>`;
  }
}
