-- The type of an image has the values of instances.type: 0 container, 1 virtual machine.
ALTER TABLE images ADD COLUMN type INTEGER NOT NULL DEFAULT 0;
