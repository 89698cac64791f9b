import type { ComponentChildren, JSX } from "preact";
import { Icon, type IconName } from "./icon";

interface ButtonProps {
  look?: "primary" | "danger" | "link";
  disabled?: boolean;
  /** Without a handler, the button submits its form. */
  onClick?: () => void;
  children: ComponentChildren;
}

export function Button({ look, ...rest }: ButtonProps): JSX.Element {
  return (
    <button type={rest.onClick ? "button" : "submit"} class={`button ${look ?? ""}`} {...rest} />
  );
}

interface IconButtonProps {
  icon: IconName;
  label: string;
  expanded?: boolean;
  onClick: () => void;
}

export function IconButton({ icon, label, expanded, onClick }: IconButtonProps): JSX.Element {
  return (
    <button
      type="button"
      class="icon-button"
      aria-label={label}
      aria-expanded={expanded}
      title={label}
      onClick={onClick}
    >
      <Icon name={icon} />
    </button>
  );
}
